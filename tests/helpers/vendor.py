"""Write the spreadsheets that a state gets from its earlier vendor."""

import csv

from tests.helpers.people import PRESCRIBER, own_numbers

DELEGATE = "Prescriber Delegate – Unlicensed"
PHARMACY = {
    "dea": "AB1234563",
    "name": "Example Pharmacy",
    "dispenser_kind": "pharmacy",
    "contact_email": "rx@example.org",
}


def account(name, role=PRESCRIBER, **changed):
    """Return the row of an active account of ``name@example.org``."""
    numbers = own_numbers(name) | {"csp_number": f"CSP.{name}", "license_number": f"L.{name}"}
    return {
        "account_id": name, "email": f"{name.lower()}@example.org", "role": role, "state": "active",
        "approved_on": "2019-03-04", "first_name": "Zoë", "last_name": f"Sample {name}", "date_of_birth": "1980-01-31",
        "phone": "860-555-0100", "employer_name": "Example Clinic", "employer_address": "1 Example Street, Hartford",
    } | (numbers if role == PRESCRIBER else {}) | changed  # fmt: skip


def review(reviewer, **changed):
    facts = {"last_name": "Example", "first_name": "Pat", "date_of_birth": "1970-01-31", "gender": "F", "zip": "06103"}
    patient = {f"patient.{name}": text for name, text in facts.items()}
    return {"reviewer": reviewer, "reviewed_at": "2024-07-01 09:30"} | patient | changed


def spreadsheet(path, rows, *, encoding="utf-8", delimiter=","):
    with path.open("w", encoding=encoding, newline="") as file:
        writer = csv.DictWriter(file, list({name: 1 for row in rows for name in row}), delimiter=delimiter)
        writer.writeheader()
        writer.writerows(rows)
    return path


def rows_in(path):
    with open(path, encoding="utf-8-sig", newline="") as file:  # noqa: PTH123
        return list(csv.DictReader(file))
