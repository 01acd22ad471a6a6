"""Name the FHIR identifier systems with which an EHR can identify a practitioner (rule 94)."""

from typing import Final

NPI: Final = "http://hl7.org/fhir/sid/us-npi"
DEA: Final = "http://terminology.hl7.org/NamingSystem/usdeanumber"
ACCOUNT: Final = "urn:pmp:account"
"""The system of account IDs. Delegates without a license have no other number."""
LICENSE: Final = "license"
"""Stands for the systems of all licensing boards. They have no common one."""
