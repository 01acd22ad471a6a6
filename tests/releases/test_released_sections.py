"""The keys of the Dashboard's sections are public. The snapshots before 0.10.0 lack them, so they are listed here."""

import pytest

from handlers.digest import sections, sections_by_key
from tests.releases.surface import public_surface

FOLLOW_UPS = """
absent-supervisors addresses-marked alerts-posted dead-letters ended-sanctions failing license-list-needed
mails-not-left queries-refused reviews-missed unauthorized-submitters unconfirmed-names unregistered-holders
untrained-users unusual-use unverified-registrations volume-falls
"""
OTHER_KEYS = """
accounts-suspended-for-an-expired-license-or-registration accounts-that-share-an-npi-or-dea-number
audit-trail-checkpoint closed-complaints expired-registrations-that-no-license-list-has-confirmed
file-status-reports-with-no-recipient open-complaints overdue-submissions
overdue-submissions-from-low-volume-dispensers pending-account-changes pending-law-enforcement-requests
pending-registrations pharmacies-whose-contact-has-lost-access-or-changed-address possible-opioid-treatment-programs
possible-opioid-treatment-programs-that-are-not-registered possible-patient-matches possible-patient-mix-ups
prescriptions-with-unrecognized-drug-codes profile-changes-made-by-users
records-rejected-from-unregistered-pharmacies registrations-overdue-for-review
registrations-past-the-target-review-date submissions-waiting-for-a-pharmacy-s-registration
submissions-with-uncorrected-errors supervisors-who-have-not-confirmed-their-delegates
tickets-awaiting-the-help-desk users-no-longer-on-their-agencys-roster users-who-may-no-longer-be-eligible
"""
RETIRED_KEYS = {"new-tickets", "overdue-tickets", "unanswered-critical-and-high-tickets"}


@pytest.mark.long
def test_every_released_key_is_in_the_snapshot():
    released = {f"section {key}" for key in (*FOLLOW_UPS.split(), *OTHER_KEYS.split(), *RETIRED_KEYS)}
    released |= {f"section {key} follow-up {key}" for key in FOLLOW_UPS.split()}
    assert released - public_surface() == set()


def test_every_section_declares_its_key():
    assert [section.title for section in sections_by_key().values() if not section.declared_key] == []


def test_retired_sections_are_not_in_the_email_or_on_the_dashboard():
    assert RETIRED_KEYS.isdisjoint(section.key for section in sections())
