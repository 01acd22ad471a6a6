"""The table of roles, and the changes of a site (rules 3–10)."""

from pathlib import Path

import pytest

from handlers.program.roles import list_role_warnings, load_roles, standard_roles
from handlers.rights.review_duty import has_review_duty
from messages.errors import Misconfigured
from messages.registration import Applicant


def test_all_roles_of_the_manual_exist() -> None:
    groups = [role.group for role in standard_roles()]
    assert [groups.count(group) for group in ("Healthcare Professional", "Law Enforcement", "Other", "System Admin")] == [
        19, 9, 1, 1,
    ]  # fmt: skip


@pytest.mark.parametrize(
    "written",
    [
        "Prescriber Delegate – Licensed",
        "Prescriber Delegate - Licensed",
        "prescriber delegate-licensed",
        "Prescriber  Delegate — Licensed ",
    ],
)
def test_a_role_is_found_with_a_dash_or_a_hyphen(written: str) -> None:
    """Upper and lower case and spaces do not matter."""
    role = standard_roles().find(written)
    assert role is not None
    assert role.name == "Prescriber Delegate – Licensed"


@pytest.mark.parametrize("written", ["Physician", "Assistant", "Physician ; Assistant", "", "Pharmacy"])
def test_an_unknown_role_is_not_found(written: str) -> None:
    assert standard_roles().find(written) is None


def test_rule_3_only_fields_that_the_role_needs_are_missing() -> None:
    role = standard_roles().named("Pharmacist")
    applicant = Applicant(first_name="Robin", last_name="Example", phone="(555) 010-0101", license_number="P-1")
    assert role.missing(applicant) == ("date_of_birth", "employer_name", "employer_address")


@pytest.mark.parametrize(
    ("name", "supervisor", "training", "queries"),
    [
        ("Podiatrist", False, False, "yes"),
        ("Prescriber Delegate – Unlicensed", True, False, "for_supervisor"),
        ("State Police", False, True, "with_case"),
        ("Medical Marijuana Registry", False, False, "registry"),
        ("Admin", False, False, "no"),
    ],
)
def test_rules_7_8_9_24_each_group_has_its_conditions(
    name: str, supervisor: bool, training: bool, queries: str
) -> None:
    role = standard_roles().named(name)
    assert (role.supervisor, role.training, role.queries) == (supervisor, training, queries)


def test_a_site_changes_single_values(tmp_path: Path) -> None:
    file = tmp_path / "roles.toml"
    file.write_text(
        '[profile.pharmacist]\nfields = ["phone"]\n[profile.nurse]\ngroup = "Other"\nfields = []\ncredentials = []\n'
        'queries = "no"\n[role]\n"School Nurse" = "nurse"\n'
    )
    roles = load_roles(file)
    assert roles.named("Pharmacist").fields == ("phone",)
    assert roles.named("Pharmacist").documents
    assert roles.named("School Nurse").queries == "no"
    assert roles.named("Dentist") == standard_roles().named("Dentist")


@pytest.mark.parametrize(
    ("text", "named"),
    [
        ('[profile.pharmacist]\nfields = ["shoe_size"]\n', "pharmacist"),
        ('[role]\n"School Nurse" = "nurse"\n', "School Nurse"),
        ("[role\n", "cannot be read"),
    ],
)
def test_a_wrong_file_stops_the_start(tmp_path: Path, text: str, named: str) -> None:
    file = tmp_path / "roles.toml"
    file.write_text(text)
    with pytest.raises(Misconfigured, match=named):
        load_roles(file)


@pytest.mark.parametrize(
    ("profile", "line", "narrowed"),
    [
        ("federal_dispenser", 'queries = "no"', 'history = "none"'),
        ("unlicensed_delegate", 'queries = "no"', 'history = "none"'),
        ("prescriber", 'queries = "no"', 'history = "none", delegates = false'),
        ("law_enforcement", 'queries = "yes"', 'queries = "with_case"'),
        ("licensed_delegate", "delegates = true", "delegates = false"),
        ("admin", 'queries = "no"', None),
        ("pharmacist", "delegates = true", None),
        ("prescriber", 'history = "none"', None),
    ],
)
def test_a_contradiction_causes_one_warning(tmp_path: Path, profile: str, line: str, narrowed: str | None) -> None:
    file = tmp_path / "roles.toml"
    file.write_text(f"[profile.{profile}]\n{line}\n")
    warnings = list_role_warnings(file)
    assert [profile in text and f"applies: {narrowed}." in text for text in warnings] == ([True] if narrowed else [])


OWN_PROFILE = 'group = "Other"\nfields = []\ncredentials = []\nqueries = "yes"\nhistory = "treating"\ndelegates = '


@pytest.mark.parametrize(
    ("profile", "lines", "has_duty"),
    [
        ("prescriber_without_dea", "delegates = false", True),
        ("prescriber", 'fields = ["phone"]\ndelegates = false', True),
        ("prescriber", 'queries = "no"', True),
        ("pharmacist", "delegates = true", False),
        ("naturopath", f"{OWN_PROFILE}true", True),
        ("nurse", f"{OWN_PROFILE}false", False),
    ],
)
def test_rule_56_the_duty_to_review_is_a_prescribers(tmp_path: Path, profile: str, lines: str, has_duty: bool) -> None:
    file = tmp_path / "roles.toml"
    file.write_text(f'[profile.{profile}]\n{lines}\n[role]\nExample = "{profile}"\n')
    assert has_review_duty(load_roles(file).named("Example")) == has_duty
