"""Rules 98 and 130: `pmp import dispensers` ends no protection, repairs a wrong file, and undoes no change that was made here."""

import json

import pytest

from frontends.portal.pages.administrators._pharmacy_forms import FACILITIES
from handlers.dispensing.registry.treatment_programs import is_protected
from messages import dispenser as d
from messages.import_ import ImportDispensers
from messages.sheets.tables import DISPENSERS
from store.statements import migrations, split_script
from tests.helpers.databases import change
from tests.helpers.fill_imports import DEA, NCPDP, NPI, OTHER, row

pytestmark = pytest.mark.long

PROGRAM = "treatment_programme"
BARE = {"dea": DEA, "name": "Maple Clinic", "dispenser_kind": "pharmacy"}
ENTRY = BARE | {"npi": NPI, "contact_email": "maple@example.org", "contact_phone": "860-555-0102"}
EXEMPT = ENTRY | {"exemption": "inpatient", "exempt_from_on": "2020-01-01"}
COLUMNS = "name, kind, facility, npi, ncpdp, contact_email, contact_phone, closed_weekdays, closed_on, submitters"
NOTHING = ([], [])


async def imports(operator, *table):
    return await operator.imports_table("dispensers", *table)


async def read(operator, columns=COLUMNS):
    (values,) = await operator.rows(f"SELECT {columns} FROM dispensers")
    return tuple(values) if "," in columns else values[0]


async def read_end(operator):
    ((to_on,),) = await operator.rows("SELECT to_on FROM dispenser_exemptions")
    return to_on


async def decide(operator, kind, **fields):
    answer = await operator.sends(kind.model_validate_json(json.dumps({"dispenser": DEA} | fields)))
    assert answer.status == "accepted", answer


async def test_an_absent_column_or_empty_cell_keeps_the_facility_and_the_phone(operator):
    await imports(operator, ENTRY | {"facility": PROGRAM})
    for cells in ({"closed_weekdays": "Sunday"}, {"facility": "", "contact_phone": ""}):
        assert await imports(operator, BARE | cells) == NOTHING
        assert await read(operator, "facility, contact_phone, closed_weekdays") == (PROGRAM, "860-555-0102", "[6]")


@pytest.mark.parametrize("first_type", ["none", ""])
async def test_the_type_none_can_be_repeated_for_a_protected_dispenser(operator, first_type):
    exempt = EXEMPT | {"exemption": "treatment"}
    assert await imports(operator, exempt | {"facility": first_type}) == NOTHING
    assert await imports(operator, exempt | {"facility": "none"}) == NOTHING
    assert "stored" not in operator.counts
    assert await operator.portal.store.read(lambda tx: is_protected(tx, [DEA]))


async def test_a_second_row_for_an_exemption_keeps_the_facility(operator):
    await imports(operator, ENTRY | {"facility": PROGRAM}, EXEMPT)
    assert await read(operator, "facility") == PROGRAM


@pytest.mark.parametrize(
    ("cell", "facility"),
    [(cell, PROGRAM) for cell in ("treatment_program", "Treatment Program", "otp", "O.T.P.")]
    + [(label, facility) for facility, label in FACILITIES.items()],
)
def test_other_spellings_and_the_portals_labels_are_accepted(cell, facility):
    parsed = DISPENSERS.row.model_validate(BARE | {"facility": cell})
    assert (parsed.facility, parsed.left_out) == (facility, {})


async def test_an_unusable_facility_rejects_its_row(operator):
    table = [ENTRY | {"facility": "methadone clinic"}, *[ENTRY | {"dea": OTHER, "facility": "OTP"}] * 2]
    assert await imports(operator, *table) == ([], ["facility"])
    assert await read(operator, "dea, facility") == (OTHER, PROGRAM)
    with pytest.raises(ValueError, match="facility"):
        ImportDispensers.model_validate_json(json.dumps({"rows": table}))


async def test_no_row_makes_a_treatment_program_something_else(operator):
    await imports(operator, ENTRY | {"facility": PROGRAM})
    before = await read(operator)
    for facility in ("none", "institutional", "licensed_facility"):
        assert await imports(operator, ENTRY | {"facility": facility, "name": "Other"}) == ([], ["facility"])
        assert (operator.code, "portal" in operator.reasons[0], await read(operator)) == (1, True, before)


@pytest.mark.parametrize("sign", ["exemption", "fill"])
async def test_only_a_decision_here_ends_the_protection_that_an_import_began(operator, sign):
    async def is_hidden():
        return await operator.portal.store.read(lambda tx: is_protected(tx, [DEA]))

    extract = EXEMPT | {"exemption": "treatment"} if sign == "exemption" else ENTRY
    await imports(operator, extract)
    if sign == "fill":
        await operator.imports([row("A", exemption="treatment")])
    assert await operator.rows("SELECT dispenser FROM treatment_statuses") == [(DEA,)]
    assert await imports(operator, extract | {"facility": "institutional"}) == ([], ["facility"])
    assert await is_hidden()
    await decide(operator, d.DispenserChanged, **ENTRY, facility="none", keeps_protection=False)
    assert await imports(operator, extract | {"facility": "OTP"}) == (["facility"], [])
    assert not await is_hidden()


async def test_any_other_facility_can_be_replaced_or_cleared(operator):
    for cell, stored in (("institutional",) * 2, ("licensed_facility",) * 2, ("None", ""), ("OTP", PROGRAM)):
        assert await imports(operator, ENTRY | {"facility": cell}) == NOTHING
        assert await read(operator, "facility") == stored


async def test_a_second_site_with_the_same_npi_is_told_what_to_do(operator):
    second_site = ENTRY | {"dea": OTHER, "name": "Maple Clinic East"}
    await imports(operator, ENTRY)
    assert await imports(operator, second_site) == ([], ["dea"])
    assert all(word in operator.reasons[0] for word in ("sold", "another site"))
    assert await imports(operator, second_site | {"npi": ""}) == NOTHING
    assert await operator.rows("SELECT dea, npi FROM dispensers") == [(DEA, NPI), (OTHER, "")]


async def test_right_file_wrong_file_right_file_ends_right(operator):
    right = EXEMPT | {"facility": "institutional", "ncpdp": NCPDP, "closed_weekdays": "Sun", "closed_on": "2090-01-01"}
    right["exempt_to_on"] = "2089-01-01"
    wrong = right | {
        "name": "Wrong", "dispenser_kind": "veterinarian", "facility": "none", "npi": "1245319599", "ncpdp": "0700004",
        "contact_email": "wrong@example.org", "contact_phone": "860-555-0199", "closed_weekdays": "Mon",
        "closed_on": "2021-01-01", "exempt_to_on": "2021-01-01",
    }  # fmt: skip
    results = []
    for extract in (right, wrong, right):
        assert (await imports(operator, extract), operator.counts) == (NOTHING, {"stored": 1})
        results.append((*await read(operator, COLUMNS.removesuffix(", submitters")), await read_end(operator)))
    assert results[2] == results[0]
    assert all(first != second for first, second in zip(*results[:2], strict=True))
    mails = await operator.rows("SELECT no FROM outbox WHERE channel = 'mail'")
    assert (await imports(operator, right), operator.counts) == (NOTHING, {"repeated": 1})
    assert await operator.rows("SELECT no FROM outbox WHERE channel = 'mail'") == mails


LISTED = ENTRY | {"facility": "institutional"}
DECISIONS = {
    "contact_email": (d.DispenserChanged, LISTED | {"contact_email": "new@example.org"}),
    "contact_phone": (d.DispenserChanged, LISTED | {"contact_phone": "860-555-0111"}),
    "facility": (d.DispenserChanged, LISTED | {"facility": "licensed_facility"}),
    "name": (d.DispenserChanged, LISTED | {"name": "Maple Drugs"}),
    "dispenser_kind": (d.DispenserChanged, LISTED | {"dispenser_kind": "practitioner"}),
    "npi": (d.DispenserChanged, LISTED | {"npi": None, "removed": ["npi"]}),
    "closed_weekdays": (d.DispenserChanged, LISTED | {"closed_weekdays": []}),
    "closed_on": (d.DispenserChanged, LISTED | {"reopens": True}),
    "submitters": (d.DispenserSenderDecided, {"sender": "gateway", "is_allowed": False}),
}


@pytest.mark.parametrize("column", DECISIONS)
async def test_a_value_that_was_changed_here_is_kept_and_reported_while_the_others_are_updated(operator, column):
    extract = LISTED | {"closed_weekdays": "Sun", "closed_on": "2022-06-30", "submitters": "gateway"}
    await imports(operator, extract)
    kind, fields = DECISIONS[column]
    await decide(operator, kind, **fields)
    decided = await read(operator)
    assert await imports(operator, extract) == ([column], [])
    assert (operator.counts, await read(operator)) == ({"repeated": 1, "superseded": 1}, decided)
    assert await imports(operator, extract | {"ncpdp": NCPDP}) == ([column], [])
    assert (operator.counts, await read(operator)) == ({"stored": 1}, (*decided[:4], NCPDP, *decided[5:]))


async def test_an_extract_that_agrees_with_a_change_does_not_let_an_older_one_undo_it(operator):
    await imports(operator, ENTRY)
    await decide(operator, d.DispenserChanged, **ENTRY | {"contact_email": "new@example.org"})
    assert await imports(operator, ENTRY | {"contact_email": "NEW@example.org"}) == NOTHING
    assert await imports(operator, ENTRY) == (["contact_email"], [])


async def test_nobody_who_was_added_and_removed_here_comes_back(operator):
    await imports(operator, ENTRY)
    for contacts, submitters in ((["left@example.org"], ["gone"]), ([], [])):
        entry = ENTRY | {"further_contacts": contacts, "submitters": submitters}
        await operator.sends(d.DispenserRegistered.model_validate_json(json.dumps(entry)))
    extract = ENTRY | {"contact_email": "Left@example.org", "submitters": "gone; gateway"}
    assert await imports(operator, extract) == (["contact_email", "submitters"], [])
    assert await read(operator, "contact_email, submitters") == ("maple@example.org", '["gateway"]')
    assert await operator.rows("SELECT sender FROM dispenser_submitters") == [("gateway",)]


async def test_an_update_leaves_a_closing_as_it_was_decided(operator):
    await imports(operator, ENTRY)
    await decide(operator, d.DispenserClosed, closed_on="2022-06-30", stops_reminders=True)
    assert await imports(operator, ENTRY | {"name": "Maple Drugs"}) == NOTHING
    assert await imports(operator, ENTRY | {"closed_on": "2023-01-01"}) == (["closed_on"], [])
    assert await read(operator, "closed_on, stops_reminders") == ("2022-06-30", 1)


async def test_a_later_extract_ends_an_exemption_and_the_first_one_does_not_make_it_permanent_again(operator):
    await imports(operator, EXEMPT)
    assert await imports(operator, EXEMPT | {"exempt_to_on": "2024-01-01"}) == NOTHING
    assert await operator.rows("SELECT to_on, is_shortened FROM dispenser_exemptions") == [("2024-01-01", 1)]
    assert (await imports(operator, EXEMPT), await read_end(operator)) == ((["exempt_to_on"], []), "2024-01-01")


async def test_an_exemption_that_was_ended_here_is_not_extended(operator):
    extract = EXEMPT | {"exempt_to_on": "2090-01-01"}
    await imports(operator, extract)
    await decide(operator, d.DispenserExemptionEnded, ended_on="2024-01-01")
    assert (await imports(operator, extract), await read_end(operator)) == ((["exempt_to_on"], []), "2024-01-01")


@pytest.mark.parametrize("is_edited", [False, True])
async def test_the_upgrade_finds_the_decisions_that_an_earlier_release_stored(operator, is_edited):
    extract = EXEMPT | {"facility": "institutional", "submitters": "gateway", "closed_on": "2022-06-30"}
    await imports(operator, extract)
    if is_edited:
        await decide(operator, d.DispenserChanged, **LISTED, reopens=True)
        await decide(operator, d.DispenserSenderDecided, sender="gateway", is_allowed=False)
        await decide(operator, d.DispenserExemptionEnded, ended_on="2024-01-01")
    store = operator.portal.store
    await change(store, "UPDATE dispensers SET edited_values = '[]'")
    await change(store, "UPDATE dispenser_exemptions SET imported_to_on = NULL")
    engine = "postgres" if "Postgres" in type(store).__name__ else "sqlite"
    for statement in split_script(next(script for name, script in migrations(engine) if name.startswith("0340"))):
        if "ALTER TABLE" not in statement:
            await change(store, statement)
    later = {"name": "New", "facility": "none", "contact_email": "other@example.org", "exempt_to_on": "2090-01-01"}
    kept = ["closed_on", "contact_email", "exempt_to_on", "facility", "submitters"] if is_edited else []
    assert (await imports(operator, extract | later), await read(operator, "name")) == ((kept, []), "New")


@pytest.mark.parametrize(("steps", "is_decided"), [("import", False), ("import edit", True), ("edit import", False)])
async def test_the_upgrade_tells_a_decided_facility_type_from_an_imported_one(operator, steps, is_decided):
    for step in steps.split():
        if step == "import":
            await imports(operator, LISTED)
        else:
            entry = LISTED | {"facility": "licensed_facility", "submitters": []}
            await operator.sends(d.DispenserRegistered.model_validate_json(json.dumps(entry)))
    store = operator.portal.store
    for name in ("TABLE treatment_statuses", "TABLE other_sites", "INDEX registrants_by_npi"):
        await change(store, f"DROP {name}")
    engine = "postgres" if "Postgres" in type(store).__name__ else "sqlite"
    for statement in split_script(next(script for name, script in migrations(engine) if name.startswith("0330"))):
        await change(store, statement)
    assert await operator.rows("SELECT status FROM treatment_statuses") == ([("typed",)] if is_decided else [])
