"""One model decides on hints, namesakes, alerts and proposals, on both stores (rules 29, 82, 85, 117). All people are made up."""

from datetime import timedelta

import pytest

from handlers.patients.alert_groups import load_alert_groups
from handlers.patients.keys import Person, patient_key
from handlers.patients.model import ValueFrequencies
from handlers.patients.name_variants import build_name_variant
from handlers.patients.persons import load_patients
from handlers.patients.value_frequencies import _hash, load_value_frequencies
from messages.patient import PatientMerged, PatientMergeDeclined, PatientProposalsListed, PatientToldApart
from tests.conformance.history.identities import KEY, LICENSE, MARIA, STAMFORD
from tests.helpers.databases import change
from tests.helpers.patient_matches import ADMINISTRATOR, proposals
from tests.helpers.records import NOW, bring, record

BORN = MARIA[2]


async def hints(office, **typed):
    report = (await office.ask("ADA", *MARIA, **typed)).report
    return [(person.first_name, person.likeness) for person in report.patient.similar]


async def groups(office, key=KEY, **options):
    """Return the first and middle names in each group for alerts, and whether it has a doubt."""
    await proposals(office)
    found = await office.store.read(lambda tx: load_alert_groups(tx, [key], **options))
    return {(" ".join(sorted(map(name_of, group.persons))), group.is_doubtful) for group in found}


def name_of(person):
    form = person.entries[0].form
    return "-".join((*form.first, *form.middle))


async def make_common(office):
    """In a state of two million, each of Maria's names has 6 bits."""
    await proposals(office)
    await change(office.store, "UPDATE patient_value_counts SET patient_keys = 2000000 WHERE value = ''")
    names = f"'{_hash(('last', 'olmedo'))}', '{_hash(('first', 'maria'))}'"
    await change(office.store, f"UPDATE patient_value_counts SET patient_keys = 30000 WHERE value IN ({names})")


async def merge_misspelling(office, **details):
    await office.fills("Maria", "Olmeda", BORN, patient=details)
    await proposals(office)
    misspelled = patient_key(Person("Olmeda", "Maria", BORN, "F", ""))
    await office.send(PatientMerged(patient_id=KEY, same_as=(misspelled,), **ADMINISTRATOR))
    await make_common(office)


async def test_whom_a_search_would_list_is_no_hint(office):
    await office.fills(*MARIA)
    await office.fills("Amy", "Olmedo", BORN, patient=STAMFORD)
    assert "AMY" in {person.first_name for person in (await office.ask("ADA", "Kim", "Olmedo", BORN)).persons}
    assert await hints(office) == []
    listed = await office.ask("ADA", "Marya", "Olmedo", BORN)
    assert (await office.choose("ADA", listed, 1)).report.patient.similar == ()


async def test_probable_hints_come_first_and_a_declined_one_is_weak(office):
    for first_name in ("Maria", "Kim", "Marya"):
        await office.fills(first_name, "Olmedo", BORN)
    assert await hints(office) == [("MARYA", "probable"), ("KIM", "weak")]
    (proposal,) = await proposals(office)
    assert await groups(office) == {("maria", False), ("marya", False), ("maria marya", True)}
    await office.send(PatientMergeDeclined(proposal=proposal.no, **ADMINISTRATOR))
    assert await hints(office) == [("MARYA", "weak"), ("KIM", "weak")]
    assert await groups(office) == {("maria", False)}
    assert await groups(office, uniform=[KEY]) == set()


async def test_twins_whom_a_user_took_for_one_are_probable(office):
    for first_name in ("Maria", "Kim"):
        await office.fills(first_name, "Olmedo", BORN)
    await office.choose("ADA", await office.ask("ADA", *MARIA), 1)
    assert await hints(office) == [("KIM", "probable")]


@pytest.mark.parametrize("other", [{"id": "555000141", "middle_name": "ANN"}, {"middle_name": "BROOK"}])
async def test_a_slip_or_an_equal_license_keeps_one_person_unless_an_administrator_knows_better(office, other):
    await office.fills(*MARIA, patient=LICENSE | {"middle_name": "ANN"})
    await office.fills(*MARIA, patient=LICENSE | other)
    assert len((await office.ask("ADA", *MARIA)).report.fills) == 2
    assert await proposals(office) == []
    told = await office.send(PatientToldApart(patient_id=KEY, **ADMINISTRATOR))
    assert len(told.result["patient_ids"]) == 2
    assert [person.likeness for person in (await office.ask("ADA", *MARIA)).persons] == ["weak", "weak"]
    assert {is_doubtful for _, is_doubtful in await groups(office)} == {False}


async def test_a_choice_says_how_namesakes_differ_and_alerts_count_them_with_doubt(office):
    for initial in "ABC":
        await office.fills(*MARIA, patient={"middle_name": initial})
    for person in (await office.ask("ADA", *MARIA)).persons:
        assert (person.likeness, person.differs, "street" in person.agrees) == ("probable", ("middle name",), True)
    assert {names for names, is_doubtful in await groups(office) if is_doubtful} == {"maria-a maria-b maria-c"}


async def test_a_record_that_fits_two_persons_does_not_chain_them(office):
    await office.fills(*MARIA, patient={"middle_name": "ANN"})
    await office.fills(*MARIA, patient={"middle_name": "ROSE"} | STAMFORD)
    await office.fills(*MARIA)
    assert await groups(office) == {
        ("maria", False), ("maria-ann", False), ("maria-rose", False), ("maria maria-ann", True), ("maria maria-rose", True),
    }  # fmt: skip


async def test_the_same_person_under_two_keys_counts_together_without_doubt(office):
    await office.fills(*MARIA)
    await office.fills("Maria", "Olmeda", BORN)
    other = patient_key(Person("Olmeda", "Maria", BORN, "F", ""))
    assert await groups(office, uniform=[KEY]) == await groups(office, other) == {("maria maria", False)}


async def test_a_common_name_at_another_address_is_a_choice_until_an_administrator_declines(office):
    await office.fills(*MARIA)
    await office.fills(*MARIA, 2, patient=STAMFORD)
    assert len((await office.ask("ADA", *MARIA)).report.fills) == 3
    await make_common(office)
    for town, fills in (("HARTFORD", 1), ("STAMFORD", 2)):
        listed = await office.ask("ADA", *MARIA)
        report = (await office.choose("ADA", listed, *(one.no for one in listed.persons if one.town == town))).report
        assert (len(report.fills), [one.likeness for one in report.patient.similar]) == (fills, ["probable"])
    assert await groups(office) == {("maria", False), ("maria maria", True)}
    (proposal,) = await proposals(office)
    assert proposal.evidence == ("different addresses: 2 persons",)
    await office.send(PatientMergeDeclined(proposal=proposal.no, **ADMINISTRATOR))
    assert len((await office.ask("ADA", *MARIA)).report.fills) == 3


@pytest.mark.parametrize(
    ("before_merge", "after_merge", "fills"),
    [
        pytest.param({}, STAMFORD, [1, 3], id="a stranger in another town"),
        pytest.param(STAMFORD, STAMFORD, [4], id="an address that the administrator saw"),
        pytest.param({"middle_name": "ANN"}, {"middle_name": "ROSE"}, [1, 3], id="a namesake at the same address"),
    ],
)
async def test_a_merge_holds_only_for_the_variants_that_the_administrator_saw(office, before_merge, after_merge, fills):
    await office.fills(*MARIA)
    await office.fills(*MARIA, patient=before_merge)
    await merge_misspelling(office)
    await office.fills(*MARIA, patient=after_merge)
    answer = await office.ask("ADA", *MARIA)
    chosen = [await office.choose("ADA", await office.ask("ADA", *MARIA), person.no) for person in answer.persons]
    assert sorted(len(choice.report.fills) for choice in chosen or [answer]) == fills


async def test_a_revision_does_not_undo_a_merge(office):
    away = {"first_name": "MARIA", "last_name": "OLMEDO", "date_of_birth": BORN} | STAMFORD
    await office.fills(*MARIA)
    await bring(office.store, record(patient=away))
    await merge_misspelling(office)
    await bring(office.store, record(patient=away, days_supply=28, status="revise"), now=NOW + timedelta(hours=1))
    assert len((await office.ask("ADA", *MARIA)).report.fills) == 3


async def test_a_revision_gives_no_unclear_record_to_a_namesake(office):
    ann = {"first_name": "MARIA", "last_name": "OLMEDO", "date_of_birth": BORN, "middle_name": "ANN"}
    await bring(office.store, record(patient=ann))
    await office.fills(*MARIA, patient={"middle_name": "ROSE"})
    await merge_misspelling(office)
    await bring(office.store, record(patient=ann, days_supply=28, status="revise"), now=NOW + timedelta(hours=1))
    people = await office.store.read(lambda tx: load_patients(tx, [KEY]))
    assert [len(person.entries) for person in people] == [1, 1, 1]


async def test_a_merged_misspelling_joins_the_namesake_whom_it_fits(office):
    for middle_name in ("ANN", "ROSE"):
        await office.fills(*MARIA, patient={"middle_name": middle_name})
    await merge_misspelling(office, middle_name="ANN")
    people = await office.store.read(lambda tx: load_patients(tx, [KEY]))
    assert sorted((name_of(person), len(person.entries)) for person in people) == [("maria-ann", 2), ("maria-rose", 1)]


async def test_a_new_street_in_the_same_zip_code_is_compared(office):
    await office.fills(*MARIA, patient={"address": "55 BIRCH RD"})
    await office.fills("Maria", "Maple", BORN)
    assert not await proposals(office)
    await office.fills(*MARIA)
    assert len(await proposals(office)) == 1


async def test_a_second_fact_joins_a_common_name_at_another_address(office):
    for home in ({}, STAMFORD):
        await office.fills(*MARIA, patient=home | {"phone": "8605550146"})
    await make_common(office)
    assert len((await office.ask("ADA", *MARIA)).report.fills) == 2


async def test_each_key_is_counted_once_when_idle(office):
    form = build_name_variant("Olmedo", "Maria", BORN, "F", "06103")._replace(street="1 EXAMPLE")

    async def counted():
        counts = ValueFrequencies()
        await office.store.read(lambda tx: load_value_frequencies(tx, [form], counts))
        return counts.patients, *(counts.keys_with[value] for value in form.values)

    await office.fills(*MARIA, 3)
    await office.fills("Kim", "Olmedo", "1960-01-02")
    await office.fills("Jo", "Nettle", "1961-01-02", patient=STAMFORD)
    await office.fills(*MARIA, patient={"species": "02", "animal_name": "REX"})
    await office.read_all()
    assert await counted() == (0, 0, 0, 0)
    for _ in range(2):
        await proposals(office)
        assert await counted() == (3, 2, 1, 2)
        await office.fills(*MARIA)


async def test_reading_all_records_again_brings_no_declined_proposal_back(office):
    await office.fills(*MARIA, patient=LICENSE)
    await office.fills("Maria", "Woodruff", BORN, patient=LICENSE)
    (proposal,) = await proposals(office)
    await office.send(PatientMergeDeclined(proposal=proposal.no, **ADMINISTRATOR))
    await change(office.store, """UPDATE patient_proposals SET evidence = '["same identity number"]'""")
    await change(office.store, "UPDATE projections SET passed_seq = 0, resumes_at = '[0]' WHERE name = 'proposals'")
    assert await proposals(office) == []


async def test_proposals_are_listed_with_the_most_bits_first(office):
    """Against a relative, a slip in the last name has 12 bits, one in the first name 8, and another last name 9."""
    for number, (first_name, last_name) in enumerate((("Maria", "Olmeda"), ("Marya", "Olmedo"), ("Maria", "Nettle"))):
        for names in (MARIA[:2], (first_name, last_name)):
            await office.fills(*names, f"{1930 + 20 * number}-0{number + 1}-1{number}")
    found = await proposals(office)
    assert [proposal.persons[0].date_of_birth.year for proposal in found] == [1930, 1970, 1950]
    assert "different last name" in found[1].evidence
    rest = await office.open(PatientProposalsListed, administrator="a@example.org", before=found[1].no)
    assert rest.proposals == (found[2],)
