"""Rule 90: A merged patient's unread fills are found under every birth date, or the answer says that some may be missing."""

from datetime import date, timedelta
from itertools import pairwise

import pytest

from frontends.fhir.response import build_parameters_response
from frontends.patient_report.page import report_page
from handlers.outcomes import Done
from handlers.patients.keys import Person, hash_id_suffix, patient_key
from messages.history import HistoryCopyRequested
from messages.patient import PatientMerged, PatientToldApart
from messages.review import ReviewRecorded
from store.history import fills
from store.reviews import projection_progress
from tests.conformance.history.identities import PASSPORT
from tests.helpers.backlogs import fill_of, send_file, send_late, send_singly
from tests.helpers.databases import change
from tests.helpers.patient_matches import ADMINISTRATOR
from tests.helpers.people import open_account
from tests.helpers.records import NOW, bring

ROBIN = ("ALDER", "ROBIN", "1980-03-04", "06103")
MISTYPED = ("ALDER", "ROBIN", "1980-04-03", "06103")
MARRIED = ("ALDER-BIRCH", "ROBIN", "1980-03-04", "06103")
UNLIKE = ("BIRCH", "BOBBIE", "1955-11-30", "06511")
THIRD = ("CEDAR", "ROBERTA", "1992-07-21", "06511")


def key_of(person):
    last_name, first_name, born_on, zip_code = person
    return patient_key(Person(last_name, first_name, born_on, "F", zip_code))


async def merge(office, into, other):
    assert isinstance(await office.send(PatientMerged(patient_id=into, same_as=(other,), **ADMINISTRATOR)), Done)


async def merged(office, *people):
    """Store a fill of each, let the projection read them, and merge each into the next."""
    records = [fill_of(*one) for one in people]
    await bring(office.store, *records)
    await office.read_all()
    for one, following in pairwise(people):
        await merge(office, key_of(following), key_of(one))
    return records


async def void(office, *records):
    await bring(office.store, *(one | {"status": "void"} for one in records))
    await office.read_all()


async def begin_rebuild(office):
    await office.store.write(projection_progress.start_rebuild)
    await change(office.store, "DELETE FROM patient_records")


async def ask(office, person=ROBIN, **fields):
    return await office.ask("ADA", person[1], person[0], person[2], **fields)


async def review_robin(office):
    facts = {
        "last_name": "Alder",
        "first_name": "Robin",
        "date_of_birth": date(1980, 3, 4),
        "gender": "F",
        "zip": "06103",
    }
    outcome = await office.send(ReviewRecorded(reviewer="ADA", patient={"facts": facts}, reviewed_at=NOW))
    return outcome.code


def numbers(answer):
    """Return the prescriptions of a report that claims to have all."""
    assert answer.report.complete_to == answer.report.made_at
    return sorted(one.prescription_number for one in answer.report.fills)


def of(*records):
    return sorted(one["prescription_number"] for one in records)


async def test_a_rebuild_loses_no_fill_of_a_chain_of_merges(office):
    records = await merged(office, ROBIN, MISTYPED, UNLIKE, THIRD)
    await begin_rebuild(office)
    for person in (ROBIN, UNLIKE, THIRD):
        assert numbers(await ask(office, person)) == of(*records)
    maiden = {"last_name": "Alder", "first_name": "Robin"}
    assert numbers(await ask(office, ("OAK", *ROBIN[1:]), other_names=(maiden,))) == of(*records)
    listed = await ask(office, ("CEDAR", "ROBERTA", "1992-07-12"))
    assert numbers(await office.choose("ADA", listed, 1)) == of(*records)


@pytest.mark.long
@pytest.mark.parametrize("send", [send_singly, send_file, send_late])
async def test_a_new_fill_is_found_under_a_birth_date_whose_other_fills_were_voided(office, send):
    own, other = await merged(office, ROBIN, UNLIKE)
    await void(office, other)
    await send(office, [new := fill_of(*UNLIKE)])
    assert numbers(await ask(office)) == of(own, new)


@pytest.mark.parametrize("is_projected", [False, True])
async def test_a_merged_patient_is_offered_under_the_name_whose_fills_were_voided(office, is_projected):
    await void(office, *await merged(office, ROBIN, UNLIKE))
    await send_file(office, [new := fill_of(*UNLIKE)])
    if is_projected:
        await office.read_all()
    assert numbers(await office.choose("ADA", await ask(office), 1)) == of(new)


async def test_revisions_that_move_fills_between_birth_dates_are_followed(office):
    own, other = await merged(office, ROBIN, UNLIKE)
    await bring(
        office.store, other | {"status": "revise", "patient": fill_of(*THIRD)["patient"]}, new := fill_of(*UNLIKE)
    )
    assert numbers(await ask(office)) == of(own, new)
    await office.read_all()
    await void(office, new)
    await bring(office.store, other | {"status": "revise"})
    assert numbers(await ask(office)) == of(own, other)


async def test_no_fill_is_lost_if_the_projection_moves_on_during_the_search(office, monkeypatch):
    """On PostgreSQL each statement sees the newest commits, so a request asks only once what is unread."""
    records = await merged(office, ROBIN, UNLIKE)
    await begin_rebuild(office)
    answers = [await office.store.read(fills.find_unprojected_scope)]
    await change(office.store, "UPDATE projections SET passed_seq = (SELECT max(seq) FROM inbox)")
    searched = fills.find_unprojected_scope

    async def at_first(tx):
        return answers.pop() if answers else await searched(tx)

    monkeypatch.setattr(fills, "find_unprojected_scope", at_first)
    assert numbers(await ask(office)) == of(*records)


async def test_a_merge_counts_before_the_projection_has_seen_either_person(office):
    await bring(office.store, *(records := [fill_of(*ROBIN), fill_of(*UNLIKE)]))
    await merge(office, key_of(ROBIN), key_of(UNLIKE))
    assert numbers(await ask(office)) == of(*records)


async def test_a_rebuild_adds_only_the_merged_one_of_two_namesakes(office):
    records = [fill_of(*ROBIN), fill_of(*UNLIKE), fill_of(*UNLIKE[:3], "06040")]
    await bring(office.store, *records)
    await office.read_all()
    key = key_of(UNLIKE)
    assert isinstance(await office.send(PatientToldApart(patient_id=key, **ADMINISTRATOR)), Done)
    await merge(office, key_of(ROBIN), key + hash_id_suffix(key, UNLIKE[3]))
    await begin_rebuild(office)
    assert numbers(await ask(office)) == of(*records[:2])


async def test_the_patients_own_copy_has_the_fills_too(office):
    records = await merged(office, ROBIN, UNLIKE)
    await begin_rebuild(office)
    await open_account(office.store, "JO", "Admin")
    patient = {"last_name": "Alder", "first_name": "Robin", "date_of_birth": date(1980, 4, 3)}
    listed = await office.open(
        HistoryCopyRequested, request_id="C-1", requester="JO", patient=patient, identity_document=PASSPORT
    )
    assert numbers(await office.choose("JO", listed, 1)) == of(*records)


async def test_among_too_many_unread_records_every_form_of_the_report_says_that_fills_may_be_missing(
    office, monkeypatch
):
    monkeypatch.setattr(fills, "UNREAD_MAX", 1)
    _, other = await merged(office, ROBIN, UNLIKE)
    await void(office, other)
    await send_file(office, [fill_of(*THIRD), fill_of(*UNLIKE)])
    office.now += timedelta(minutes=1)

    answer = await ask(office)

    [caution] = [one for one in answer.report.cautions if one.code == "records_pending"]
    assert (answer.report.complete_to, answer.report.summary.mme_is_complete) == (NOW, False)
    assert caution.text in report_page(answer.report)
    issues = build_parameters_response(answer, "https://pmp.example.org")["parameter"][-1]["resource"]["issue"]
    assert ("warning", caution.text) in [(one["severity"], one["diagnostics"]) for one in issues]


async def test_among_too_many_unread_records_a_patient_without_other_fills_is_never_nobody(office, monkeypatch):
    monkeypatch.setattr(fills, "UNREAD_MAX", 1)
    await void(office, *await merged(office, ROBIN, UNLIKE))
    await send_file(office, [fill_of(*THIRD), fill_of(*UNLIKE)])
    assert (await ask(office)).outcome == "error"
    assert await office.count("reviews") == 0


@pytest.mark.parametrize("alias", [MISTYPED, MARRIED])
async def test_the_same_or_a_similar_birth_date_is_found_among_any_number_of_unread_records(office, alias, monkeypatch):
    monkeypatch.setattr(fills, "UNREAD_MAX", 1)
    own, other = await merged(office, ROBIN, alias)
    await void(office, other)
    await send_file(office, [fill_of(*THIRD), fill_of(*THIRD)])
    assert numbers(await ask(office)) == of(own)
    await send_file(office, [new := fill_of(*alias)])
    assert numbers(await ask(office)) == of(own, new)


@pytest.mark.parametrize("is_merged", [False, True])
async def test_a_review_sees_the_unread_fills_under_a_merged_birth_date(office, is_merged):
    await send_file(office, [fill_of(*UNLIKE)])
    if is_merged:
        await merge(office, key_of(ROBIN), key_of(UNLIKE))
    assert (await review_robin(office) == "no_fills_yet") != is_merged


async def test_among_too_many_unread_records_a_review_never_says_that_there_is_no_fill(office, monkeypatch):
    monkeypatch.setattr(fills, "UNREAD_MAX", 1)
    await send_file(office, [fill_of(*THIRD), fill_of(*UNLIKE)])
    await merge(office, key_of(ROBIN), key_of(UNLIKE))
    assert await review_robin(office) != "no_fills_yet"
