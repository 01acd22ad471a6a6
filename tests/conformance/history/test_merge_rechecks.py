"""An automatic merge lasts only as long as its evidence (rule 117). All people are made up."""

from datetime import date, timedelta

import pytest

from messages.patient import PatientMerged, PatientMergeDeclined, PatientMergeUndone
from store.operations import audit
from store.operations.audit import AuditEntry
from store.patients import proposals
from store.reviews import projection_progress
from tests.helpers.databases import change, rows
from tests.helpers.merges import BORN_ON, DECISION, ELSEWHERE, LICENSE, repeat_migration, settle
from tests.helpers.records import NOW, bring, record

OWN_LICENSE = LICENSE | {"id": "907722651"}
STRANGER = ELSEWHERE | {"last_name": "FENELLY"}


async def report(office, number, status="new", quantity="60", **details):
    """Add, revise or void a fill of Nora Fennelly, whose record differs in these details."""
    office.now += timedelta(minutes=1)
    patient = {"first_name": "NORA", "last_name": "FENNELLY", "date_of_birth": BORN_ON} | details
    body = record(number, filled_on=date(2026, 6, 10), patient=patient, status=status, quantity=quantity)
    await bring(office.store, body, now=office.now)


async def merge_by_mistake(office):
    """Let the second of a stranger's records have the patient's ID number."""
    await report(office, "1", **LICENSE)
    await report(office, "2", **STRANGER)
    await report(office, "3", **STRANGER, **LICENSE)
    assert await settle(office) == 1


async def load_matches(office, state):
    return await office.store.read(lambda tx: proposals.load_page(tx, state, before=2**31, limit=9))


async def load_keys(office):
    return dict(await rows(office.store, "SELECT last_name, patient_key FROM patient_identities"))


async def count_undos(office):
    return len(await rows(office.store, "SELECT no FROM audit WHERE actor = 'pmp' AND act = 'patient.merge_undone'"))


@pytest.mark.long
@pytest.mark.parametrize(
    ("number", "status", "details"),
    [("3", "void", LICENSE), ("3", "revise", OWN_LICENSE), ("4", "new", OWN_LICENSE)],
    ids=["voided", "revised", "contradicted"],
)
async def test_strangers_are_separated_when_the_evidence_is_gone(office, number, status, details):
    await merge_by_mistake(office)
    await report(office, number, status, **STRANGER, **details)
    assert await settle(office, is_on=False) == 0
    assert await count_undos(office) == 1
    answer = await office.ask("ADA", "Nora", "Fennelly", BORN_ON)
    assert [fill.prescription_number for fill in answer.report.fills] == ["1"]


async def test_a_pair_that_still_looks_alike_waits_until_the_records_support_a_merge_again(office):
    await merge_by_mistake(office)
    await report(office, "3", "void", **STRANGER, **LICENSE)
    assert await settle(office) == 0
    (match,) = await load_matches(office, "open")
    assert "same identity number" not in match.evidence
    assert any(fact.startswith("automatic merge undone") for fact in match.evidence)
    await report(office, "4", **STRANGER, **LICENSE)
    assert await settle(office) == 1
    assert [merged.no for merged in await load_matches(office, "merged")] == [match.no]


async def merge_spellings(office, **settings):
    """Let two spellings with 60 MME/day each be merged."""
    await report(office, "1", quantity="120", middle_name="ANN", **LICENSE)
    await report(office, "2", quantity="120", last_name="FENELLY", middle_name="ANN", **LICENSE)
    assert await settle(office, **settings) == 1


async def resend(office, status, quantity="120"):
    await report(office, "2", status, quantity, last_name="FENELLY", middle_name="ANN", **LICENSE)


@pytest.mark.long
@pytest.mark.parametrize(
    "wrong",
    [{"id": "048371927"}, {"id": "907722651"}, {"middle_name": "ANNE"}, {"last_name": "FENNELLY JR"}],
    ids=["digit", "other number", "middle name", "suffix"],
)
@pytest.mark.parametrize("remedy", ["revise", "void"])
async def test_a_right_merge_returns_when_the_wrong_record_is_corrected(office, wrong, remedy):
    await merge_spellings(office)
    await report(office, "3", **LICENSE | wrong)
    assert await settle(office) == 0
    await report(office, "3", remedy, **LICENSE)
    assert await settle(office) == 1


@pytest.mark.long
@pytest.mark.parametrize(("quantity", "is_news"), [("120", False), ("110", False), ("300", True)])
async def test_merging_again_repeats_no_alert_unless_the_dose_has_risen(office, quantity, is_news):
    await merge_spellings(office, alert_daily_mme=90)
    await change(office.store, "UPDATE clinical_alerts SET is_unsent = 0")
    await resend(office, "void")
    assert await settle(office, alert_daily_mme=90) == 0
    office.now += timedelta(days=1)
    await resend(office, "new", quantity)
    assert await settle(office, alert_daily_mme=90) == 1
    assert await rows(office.store, "SELECT is_unsent FROM clinical_alerts") == [(is_news,)]


async def test_an_administrators_undo_of_a_repeated_merge_stands(office):
    await merge_spellings(office)
    for status, merged_keys in (("void", 0), ("new", 1)):
        await resend(office, status)
        assert await settle(office) == merged_keys
    (match,) = await load_matches(office, "merged")
    await office.send(PatientMergeUndone(proposal=match.no, **DECISION))
    for status in ("void", "new"):
        await resend(office, status)
        assert await settle(office) == 0


@pytest.mark.long
@pytest.mark.parametrize("is_from_0_8_0", [False, True])
@pytest.mark.parametrize("is_declined", [False, True])
async def test_a_refusal_outlasts_the_end_of_its_match(office, is_declined, is_from_0_8_0):
    await report(office, "1", **LICENSE)
    await report(office, "2", quantity="120", last_name="FENELLY")
    await settle(office, is_on=False)
    (match,) = await load_matches(office, "open")
    if is_declined:
        await office.send(PatientMergeDeclined(proposal=match.no, **DECISION))
        entry = AuditEntry(actor="portal", act=PatientMergeDeclined.kind, outcome="done", record=str(match.no))
        await office.store.write(lambda tx: audit.append(tx, [entry], now=NOW, keys=office.programme.audit_keys))
    for status, state in (("revise", "open"), ("void", "ended"), ("new", "open")):  # The ID number is new evidence.
        await resend(office, status)
        await settle(office, is_on=False)
        assert len(await load_matches(office, state)) == 1
    if is_from_0_8_0:
        await change(office.store, "UPDATE patient_proposals SET was_declined = 0, is_checked = 1")
        await repeat_migration(office, "0451", skipped_statements=1)
    assert await settle(office) == (not is_declined)


async def test_a_corrected_spelling_leaves_no_task_and_the_other_spellings_stay(office):
    for number, last_name in enumerate(("FENNELLY", "FENELLY")):
        await report(office, f"{number + 1}", last_name=last_name)
    assert await settle(office) == 1
    await report(office, "3", last_name="FENELLY", gender="U")
    assert await settle(office) == 2
    await report(office, "3", "revise")
    assert await settle(office) == 1
    assert await load_matches(office, "open") == []


async def test_an_address_that_supports_one_merge_does_not_support_another_in_the_same_step(office):
    omar = {"first_name": "OMAR", "date_of_birth": "1990-10-20"}
    await report(office, "1")
    await report(office, "2", last_name="FENELLY")
    assert await settle(office) == 1
    await change(office.store, "UPDATE patient_value_counts SET patient_keys = 50")
    await report(office, "3", **omar, **OWN_LICENSE)
    await report(office, "4", **omar, last_name="FENELLY", **OWN_LICENSE)
    assert await settle(office) == 2

    await report(office, "5")
    await report(office, "4", "revise", **omar, last_name="FENELLY")
    assert await settle(office) == 1
    assert [match.no for match in await load_matches(office, "merged")] == [1]


async def test_twins_are_separated_by_later_middle_names(office):
    await report(office, "1")
    await report(office, "2", last_name="FENELLY")
    await report(office, "3", middle_name="JOSE")
    assert await settle(office) == 1
    await report(office, "4", last_name="FENELLY", middle_name="LUISA")
    assert await settle(office) == 0


@pytest.mark.long
@pytest.mark.parametrize("is_from_0_7_0", [False, True])
async def test_a_new_address_a_common_one_a_filler_and_a_rebuild_undo_nothing(office, is_from_0_7_0):
    await report(office, "1")
    await report(office, "2", last_name="FENELLY")
    assert await settle(office) == 1
    if is_from_0_7_0:
        await change(office.store, "UPDATE patient_proposals SET rare_homes = NULL")
    await change(office.store, "UPDATE patient_value_counts SET patient_keys = 50")
    await report(office, "3", **STRANGER, **LICENSE, phone="8605550134")
    await report(office, "4", **LICENSE | {"id": "19610409"})
    assert await settle(office) == 1
    await office.store.write(projection_progress.start_rebuild)
    assert await settle(office) == 1


@pytest.mark.long
@pytest.mark.parametrize("is_from_0_7_0", [False, True])
async def test_an_address_that_was_always_common_does_not_replace_a_voided_id_number(office, is_from_0_7_0):
    await report(office, "1", **LICENSE)
    await settle(office)
    await change(office.store, "UPDATE patient_value_counts SET patient_keys = 50")
    await report(office, "2", last_name="FENELLY")
    await report(office, "3", last_name="FENELLY", **LICENSE)
    assert await settle(office) == 1
    if is_from_0_7_0:
        await change(office.store, "UPDATE patient_proposals SET rare_homes = NULL")
    await report(office, "3", "void", last_name="FENELLY", **LICENSE)
    assert await settle(office) == 0


@pytest.mark.parametrize("is_system_faster", [False, True])
async def test_an_administrators_merge_is_never_undone(office, is_system_faster):
    await report(office, "1", **LICENSE)
    await report(office, "2", **STRANGER, **LICENSE)
    assert await settle(office, is_on=is_system_faster) == is_system_faster
    keys = await load_keys(office)
    await office.send(PatientMerged(patient_id=keys["FENNELLY"], same_as=(keys["FENELLY"],), **DECISION))
    await report(office, "2", "revise", **STRANGER, **OWN_LICENSE)
    assert await settle(office) == 1
    assert await load_matches(office, "open") == []


@pytest.mark.long
@pytest.mark.parametrize("depends_on_it", [False, True])
async def test_an_administrator_who_merged_a_third_patient_is_asked(office, depends_on_it):
    await merge_by_mistake(office)
    await report(office, "4", last_name="QUILL", first_name="IDA", address="9 OTHER ST")
    assert await settle(office) == 1
    ((moved_id, surviving_id),) = await rows(office.store, "SELECT patient_key, patient_id FROM patient_aliases")
    third_id = (await load_keys(office))["QUILL"]
    if depends_on_it:
        await change(
            office.store,
            "INSERT INTO patient_proposals (patient_id, other_id, evidence, text, state, found_at) "
            f"VALUES ('{moved_id}', '{third_id}', '[]', '', 'open', '{NOW:%Y-%m-%dT%H:%M:%S.%fZ}')",
        )
    await office.send(PatientMerged(patient_id=surviving_id, same_as=(third_id,), **DECISION))
    await report(office, "3", "void", **STRANGER, **LICENSE)
    assert await settle(office) == (2 if depends_on_it else 1)
    assert (third_id, surviving_id) in await rows(office.store, "SELECT patient_key, patient_id FROM patient_aliases")
    (mix_up,) = [task for task in await load_matches(office, "open") if task.is_mix]
    await office.send(PatientMergeDeclined(proposal=mix_up.no, **DECISION))
    await settle(office)
    assert not any(task.is_mix for task in await load_matches(office, "open"))


async def test_after_an_undo_only_the_alert_about_the_other_person_is_new(office):
    await report(office, "1", quantity="240", **LICENSE)  # 120 MME/day
    await report(office, "2", quantity="240", **STRANGER, **LICENSE)
    assert await settle(office, alert_daily_mme=90) == 1
    await change(office.store, "UPDATE clinical_alerts SET is_unsent = 0")
    office.now += timedelta(days=3)
    await report(office, "2", "revise", quantity="240", **STRANGER, **OWN_LICENSE)
    assert await settle(office, alert_daily_mme=90) == 0
    query = "SELECT noticed_on, is_unsent FROM clinical_alerts ORDER BY noticed_on"
    assert await rows(office.store, query) == [("2026-06-15", 0), ("2026-06-18", 1)]


async def load_doubts(office):
    return await rows(office.store, "SELECT DISTINCT is_doubtful FROM clinical_alerts")


async def test_an_alert_is_uncertain_while_a_record_contradicts_the_shared_number(office):
    await report(office, "1", quantity="120", **LICENSE)  # 60 MME/day
    await report(office, "2", quantity="120", **STRANGER, **LICENSE)
    assert await settle(office, alert_daily_mme=90) == 1
    assert await load_doubts(office) == [(0,)]
    await report(office, "3", quantity="1", **STRANGER, **OWN_LICENSE)
    assert await settle(office, alert_daily_mme=90) == 0
    assert await load_doubts(office) == [(1,)]


async def test_an_alert_ends_when_the_shared_number_turns_out_to_be_a_filler(office):
    await report(office, "1", quantity="120", **LICENSE)
    await report(office, "2", quantity="120", **STRANGER, **LICENSE)
    assert await settle(office, alert_daily_mme=90) == 1
    assert await load_doubts(office) == [(0,)]
    await report(office, "3", last_name="QUILL", first_name="IDA", address="9 OTHER ST", **LICENSE)
    await report(office, "4", last_name="BRANDT", first_name="OTTO", address="4 MILL LN", **LICENSE)
    assert await settle(office, alert_daily_mme=90) == 0
    assert await load_doubts(office) == []


@pytest.mark.long
@pytest.mark.parametrize("contradicted", ["FENNELLY", "FENELLY"])
async def test_a_mix_up_stays_with_the_patient_who_has_two_numbers(office, contradicted):
    await merge_by_mistake(office)
    await report(office, "4", last_name=contradicted, **(ELSEWHERE if contradicted == "FENELLY" else {}), **OWN_LICENSE)
    assert await settle(office) == 0
    keys = await load_keys(office)
    assert [task.patient_id for task in await load_matches(office, "open") if task.is_mix] == [keys[contradicted]]


@pytest.mark.long
@pytest.mark.parametrize(
    ("one", "other", "are_twins"),
    [
        ({"first_name": "BABYBOY A"}, {"first_name": "BABYBOY B"}, True),
        ({"first_name": "BG JANE 1"}, {"first_name": "BG JANE 2"}, True),
        (
            {"first_name": "JANESGIRL", "last_name": "UPTON A"},
            {"first_name": "JANESGIRL", "last_name": "UPTON B"},
            True,
        ),
        ({"first_name": "BABYBOY A"}, {"first_name": "BABYBOY"}, False),
        ({"first_name": "NORA A"}, {"first_name": "NORA B"}, False),
    ],
)
async def test_a_letter_or_digit_tells_unnamed_twins_apart(office, one, other, are_twins):
    await report(office, "1", date_of_birth="2026-06-01", **one)
    await report(office, "2", date_of_birth="2026-06-01", **other)
    await settle(office)
    assert [task.is_mix for task in await load_matches(office, "open")] == [True] * are_twins
    answer = await office.ask("ADA", one["first_name"], one.get("last_name", "Fennelly"), "2026-06-01")
    assert (answer.report is not None and len(answer.report.fills) == 2) != are_twins
