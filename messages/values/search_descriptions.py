"""Describe rejected and unusual patient searches for administrators, in the portal and in their daily email."""

from typing import Final

REFUSAL_DESCRIPTIONS: Final = {
    "account_not_active": "searched without an active account",
    "eligibility_unconfirmed": "requested a report while missing from their agency's roster",
    "field_missing": "sent an incomplete request",
    "no_active_case": "searched without an open case",
    "no_name": "searched with an invalid name",
    "no_numbers": "requested their prescribing history without a DEA number or NPI",
    "no_queries": "searched in a role that does not have search access",
    "not_a_birth_date": "entered an invalid date of birth",
    "not_a_delegate": "specified a supervisor but is not a delegate",
    "not_an_administrator": "made a request that is restricted to administrators",
    "not_approved": "tried to retrieve a report that was not approved",
    "not_linked": "searched on behalf of someone who is not their supervisor",
    "not_treating": "searched from an EHR in a role that does not treat patients",
    "number_of_another": "used another prescriber's identifier",
    "own_account": "tried to audit their own searches",
    "own_fills_only": "requested another prescriber's or pharmacy's activity",
    "period_not_possible": "entered an invalid date range",
    "request_unknown": "tried to open a request that is not theirs",
    "supervisor_missing": "searched without selecting a supervisor",
    "too_many": "exceeded the search limit",
    "training_missing": "searched before completing training",
    "treatment_program": "requested the records of an opioid treatment program",
    "user_unclear": "searched with identifiers that match more than one account",
}
"""What a user did, by the code with which the search was rejected."""

UNUSUAL_USE_DESCRIPTIONS: Final = {
    "guessing": "tried many variations of a name or date of birth in one hour without matching a unique patient",
    "many unmatched people": "searched for an unusually high number of people in one day without matching a patient",
    "many users for one person": (
        "searched for a patient who was also searched by many other users with no known treatment relationship"
    ),
    "name on account": "used an account to search for its owner, or for someone with the owner's last name",
    "no treatment": "searched for an unusually high number of patients they have not prescribed or dispensed for",
    "own record": "searched for their own record",
    "same last name": "searched for someone who shares their last name",
}
"""What a user did, by the stored name of the pattern."""
