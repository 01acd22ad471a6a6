"""A separation divides as finely as a hold asks, so every hold has a true answer (rules 85, 118)."""

from datetime import timedelta

import pytest

from handlers.outcomes import DONE, Done
from messages.history import HistoryPatientAudited, HistoryPersonChosen
from messages.patient import (
    PatientAlertPosted,
    PatientMerged,
    PatientMixReported,
    PatientProposalsListed,
    PatientRejoined,
    PatientToldApart,
)
from tests.conformance.history.namesakes import (
    ANN,
    DECISION,
    DORA,
    ELM,
    HILL,
    NEAR_OAK,
    NEAR_PINE,
    OAK,
    PERIOD,
    STORE,
    UNLINKED,
    Office,
)
from tests.helpers.patient_matches import proposals
from tests.helpers.treatment_programs import quantities


@pytest.fixture
async def office(store):
    return await Office.open_for_dora(store)


async def list_proposals(office, state="open", kind="tell_apart"):
    answer = await office.open(PatientProposalsListed, administrator="a@example.org", state=state)
    return [proposal for proposal in answer.proposals if proposal.kind == kind]


async def decide(office, model, **fields):
    office.now += timedelta(minutes=1)
    outcome = await office.send(model(**fields, **DECISION))
    await office.read_all()
    return outcome


async def separate_mix_ups(office):
    """Do what the portal's button does for each pending mix-up."""
    for mix_up in await list_proposals(office):
        assert len(mix_up.persons) > 1
        assert isinstance(await decide(office, PatientToldApart, patient_id=mix_up.patient_ids[0]), Done)


async def list_copies(office):
    """Return the quantities in the copy of each person. A held copy has none."""
    office.now += timedelta(minutes=1)
    name = f"C{office.now:%H%M}"
    answer = await office.copy(name)
    answers = [] if answer.persons else [answer]
    for person in answer.persons:
        await office.copy(request_id := f"{name}-{person.no}")
        answers.append(
            await office.open(HistoryPersonChosen, requester="JO", request_id=request_id, persons=(person.no,))
        )
    return sorted(sorted(quantities(answer.report)) for answer in answers)


async def find_ids(office):
    """Return the IDs of the separated people by their house numbers."""
    separated, *_ = await list_proposals(office, "told_apart")
    return {person.street.split()[0]: person.patient_id for person in separated.persons}


async def hold_and_separate(office, *homes):
    await office.add(*homes)
    await office.copy("HELD")
    await separate_mix_ups(office)
    return await find_ids(office)


@pytest.mark.long
@pytest.mark.parametrize("homes", UNLINKED.values(), ids=UNLINKED)
async def test_two_separations_end_every_hold(office, homes):
    await office.add(*homes)
    for _ in range(2):
        await list_copies(office)
        await separate_mix_ups(office)
    assert await list_copies(office) == [[position] for position in range(1, len(homes) + 1)]


async def test_later_fills_go_to_their_street_for_every_reader(office):
    ids = await hold_and_separate(office, ELM, NEAR_PINE)
    await office.add(NEAR_PINE | {"PAT12": "30 Pine Road", "PAT17": ""}, ELM)
    assert await list_copies(office) == [[1, 4], [2, 3]]
    assert len((await office.ask("ADA", "Dora", "Quillfeather", "1980-01-01")).persons) == 2
    assert await office.approve(patient_id=ids["30"]) == DONE
    assert quantities((await office.retrieve()).report) == {2, 3}
    assert await list_proposals(office, kind="merge") == []


@pytest.mark.parametrize("namesake", [HILL, NEAR_PINE | {"PAT09": "BETH"}], ids=["ZIP code", "middle name"])
async def test_a_first_separation_that_divides_keeps_a_person_s_streets_together(office, namesake):
    await office.add(ANN, NEAR_OAK | {"PAT09": "ANN"}, namesake)
    await office.separate()
    assert await list_copies(office) == [[1, 2], [3]]


@pytest.mark.long
async def test_a_second_separation_leaves_a_namesake_in_the_same_zip_code_alone(office):
    await office.add(ANN, NEAR_PINE | {"PAT09": "ANN"}, ELM | {"PAT09": "BETH"}, NEAR_OAK | {"PAT09": "BETH"})
    await office.separate()
    assert await list_copies(office) == [[], [3, 4]]
    await separate_mix_ups(office)
    assert await list_copies(office) == [[1], [2], [3, 4]]


async def test_the_streets_of_a_move_are_merged_and_compared_as_before(office):
    ids = await hold_and_separate(office, ELM, NEAR_PINE, NEAR_OAK)
    await decide(office, PatientMerged, patient_id=ids["12"], same_as=(ids["7"],))
    assert await list_copies(office) == [[1, 3], [2]]
    assert await find_ids(office) == ids | {"7": ids["12"]}
    (merge,) = await list_proposals(office, "merged", "merge")
    assert {person.street for person in merge.persons} == {"12 ELM ST", "7 OAK AVE"}


async def test_a_new_street_is_a_possible_move_of_each_namesake(office):
    await hold_and_separate(office, ELM, NEAR_PINE)
    await office.add(NEAR_OAK)
    await proposals(office)
    ids = await find_ids(office)
    pairs = {frozenset(match.patient_ids) for match in await list_proposals(office, kind="merge")}
    assert pairs == {frozenset((ids["7"], ids[number])) for number in ("12", "30")}


@pytest.mark.long
async def test_rejoining_undoes_both_steps_and_a_new_separation_starts_over(office):
    await hold_and_separate(office, ELM, NEAR_PINE, HILL)
    await list_copies(office)
    await separate_mix_ups(office)
    second, first = await list_proposals(office, "told_apart")
    assert (second.patient_ids, len(second.persons)) == (first.patient_ids, 3)
    (key,) = second.patient_ids
    await decide(office, PatientRejoined, patient_id=key)
    assert (await list_copies(office), await list_proposals(office, "told_apart")) == ([[1, 2, 3]], [])
    await decide(office, PatientToldApart, patient_id=key)
    assert await list_copies(office) == [[], [3]]
    await office.resend(1, "01", ANN)
    await office.resend(2, "01", NEAR_PINE | {"PAT09": "BETH"})
    assert await list_copies(office) == [[1], [2], [3]]


async def test_an_id_that_cannot_be_divided_is_refused(office):
    ids = await hold_and_separate(office, ELM, NEAR_PINE)
    key = ids["12"][:32]
    for patient_id in (key, ids["12"], key + 8 * "0"):
        assert (await decide(office, PatientToldApart, patient_id=patient_id)).code == "told_apart"
    await decide(office, PatientRejoined, patient_id=key)
    assert (await decide(office, PatientToldApart, patient_id=ids["12"])).code == "not_told_apart"


async def post_alert(office):
    patient = {"facts": DORA | {"gender": "F", "zip": "06103"}}
    alert = PatientAlertPosted(alert_id="A", author="ADA", patient=patient, concern="misuse", text="Early.")
    return await office.send(alert)


async def test_a_zip_code_that_was_divided_by_street_names_a_patient_only_while_it_has_one(office):
    ids = await hold_and_separate(office, ELM, NEAR_PINE)
    assert (await post_alert(office)).code == "told_apart"
    await decide(office, PatientMerged, patient_id=ids["12"], same_as=(ids["30"],))
    assert await post_alert(office) == DONE


async def test_a_zip_code_is_accepted_after_a_separation_by_middle_name(office):
    await office.add(ANN, NEAR_PINE | {"PAT09": "BETH"})
    await office.separate()
    assert await post_alert(office) == DONE


@pytest.mark.parametrize(
    ("namesake", "addresses"),
    [(NEAR_PINE, {("12 ELM ST 06103",), ("30 PINE RD 06103",)}), (HILL | {"PAT14": "CHESHIRE"}, {None})],
    ids=["one city", "two cities"],
)
async def test_a_choice_has_addresses_only_if_its_entries_would_look_the_same(office, namesake, addresses):
    await hold_and_separate(office, ELM, namesake)
    search = await office.ask("ADA", "Dora", "Quillfeather", "1980-01-01")
    audit = await office.open(HistoryPatientAudited, requester="JO", patient=DORA, period=PERIOD, reason="Asked.")
    for persons in (search.persons, audit.audit.persons):
        assert (len(persons), {person.addresses for person in persons}) == (2, addresses)


@pytest.mark.parametrize(
    ("status", "fields", "is_corrected"),
    [("00", ELM, False), ("01", OAK, True), ("02", ELM, True), ("01", ELM | {"PAT18": "19810202"}, True)],
    ids=["resent", "revised", "voided", "moved to another patient"],
)
async def test_a_mix_up_is_corrected_only_by_a_later_change_of_its_records(office, status, fields, is_corrected):
    await office.add(ELM, ELM)
    await office.resend(1, "01", ELM | {"PAT17": ""})
    await office.fill(STORE, 9, patient="STRANGER")
    office.now += timedelta(minutes=1)
    await office.send(PatientMixReported(request_id="I", requester="JO"))
    await office.add(ELM)
    await office.fill(STORE, 9, patient="STRANGER", DSP01="02")
    assert not (await list_proposals(office))[0].is_corrected
    await office.resend(2, status, fields)
    assert (await list_proposals(office))[0].is_corrected is is_corrected
