"""Rule 90: A search gives the same answer before the projection has read the records as after it. On both stores."""

import random
from datetime import date

import pytest

from handlers.patients.phonetic_index import sound_number
from messages.import_ import ImportFills
from store.history import fills
from tests.helpers.backlogs import NUMBERS, as_file, fill_of, send_file, send_late, send_list, send_singly
from tests.helpers.databases import change
from tests.helpers.histories import SearchOffice
from tests.helpers.people import PRESCRIBER, open_account
from tests.helpers.records import know_drugs

LAST_NAMES = (
    "SMITH",
    "SMYTH",
    "PEÑA",
    "PENA JR",
    "O BRIEN",
    "OBRIEN",
    "KNIGHT",
    "NIGHT",
    "ALDER-BIRCH",
    "ALDER",
    "LEE",
)
FIRST_NAMES = ("JOHN", "JON", "KATHERINE", "CATHERINE", "KATE", "LEE", "J")
BIRTH_DATES = ("1980-03-04", "1980-04-03", "1980-03-05", "1981-03-04", "1955-11-30", "1992-07-21")
ZIPS = ("06103", "06511")


@pytest.fixture
async def office(store):
    await know_drugs(store)
    for number in range(4):  # one user may make only 30 searches in ten minutes
        await open_account(
            store, f"D{number}", PRESCRIBER, dea=("AS1234563", "BX1234563", "FE1234563", "AB1234563")[number]
        )
    return SearchOffice(store)


async def send_import(office, records):
    rows = ["~".join(as_file([one]).decode().split("~\r\n")[2:6]) for one in records]
    await office.send(ImportFills(version="4.2", separator="*", terminator="~", rows=tuple(rows)))


async def send_as_release_0_3(office, records):
    await send_file(office, records)
    await change(office.store, "DELETE FROM unread_persons WHERE seq = (SELECT max(seq) FROM inbox)")


async def answers(office, questions):
    """Return all that the answers say about patients and fills."""
    found = []
    for last_name, first_name, born_on, zip_code in questions:
        answer = await office.ask(f"D{next(NUMBERS) % 4}", first_name, last_name, born_on, zip=zip_code)
        report = answer.report and answer.report.model_dump(include={"patient", "fills", "made_at", "complete_to"})
        found.append((answer.outcome, answer.text, answer.persons, report))
    return found


@pytest.mark.long
@pytest.mark.parametrize("seed", range(3))
async def test_a_search_answers_the_same_before_and_after_the_projection(office, seed):
    chance = random.Random(seed)

    def anybody():
        return tuple(map(chance.choice, (LAST_NAMES, FIRST_NAMES, BIRTH_DATES, ZIPS)))

    people = [anybody() for _ in range(24)]
    await send_file(office, [fill_of(*one) for one in people[:6]])
    await office.read_all()
    for send in (send_late, send_singly, send_list, send_as_release_0_3, send_import, send_file):
        await send(office, [fill_of(*one) for one in chance.sample(people, 5)])
    assert await office.count("dispensations") == 36
    questions = chance.sample(people, 6)
    for last_name, first_name, _, zip_code in chance.sample(people, 14):
        names = chance.sample((last_name, first_name), 2)
        questions.append((*names, chance.choice(BIRTH_DATES), chance.choice((zip_code, None))))

    before = await answers(office, questions)
    await office.read_all()
    assert before == await answers(office, questions)
    assert {outcome for outcome, *_ in before} >= {"complete", "choose"}
    assert await office.count("unread_persons") == 0


@pytest.mark.long
@pytest.mark.parametrize("send", [send_file, send_list, send_import, send_late])
async def test_a_mistyped_birth_date_is_found_among_more_records_than_a_search_would_read(office, send, monkeypatch):
    monkeypatch.setattr(fills, "SEARCHED_MAX", 2)
    monkeypatch.setattr(fills, "UNREAD_MAX", 1)
    people = [(last_name, first_name, "1980-03-04", "06103") for last_name in LAST_NAMES for first_name in FIRST_NAMES]
    await send(office, [fill_of(*one) for one in people])
    for last_name, first_name, *_ in people[::13]:
        answer = await office.ask("D0", first_name, last_name, "1980-04-03")
        assert (answer.outcome, answer.persons[0].date_of_birth) == ("choose", date(1980, 3, 4))
    assert (await office.ask("D0", "Sam", "Newman", "1966-06-06")).outcome == "no-data"


async def test_a_file_that_is_committed_during_a_search_is_not_read_whole(office):
    await send_file(office, [fill_of("ALDER", "ROBIN", "1980-03-04", "06103")])
    among = await office.store.read(fills.find_unprojected_scope)
    await send_file(office, [fill_of(name, "ROBIN", "1955-11-30", "06103") for name in ("ALDER", "BIRCH", "CEDAR")])
    found = await office.store.read(lambda tx: fills.load_patients_by_sound(tx, among, sound_number("ALDER", "ROBIN")))
    assert [(one[0], one[2]) for one in found] == [("ALDER", "1980-03-04"), ("ALDER", "1955-11-30")]


async def test_a_report_names_the_same_person_under_another_birth_date_in_an_unread_file(office):
    twice = [
        fill_of("SMITH", "JOHN", born_on, zip_code) for born_on, zip_code in zip(BIRTH_DATES[-2:], ZIPS, strict=True)
    ]
    for one in twice:
        one["patient"] |= {"address": "7 ELM ST", "phone": "8605550123"}
    await send_file(office, twice)
    report = (await office.ask("D0", "John", "Smith", "1955-11-30")).report
    assert [one.date_of_birth for one in report.patient.similar] == [date(1992, 7, 21)]


async def test_too_many_unread_files_end_a_search_as_an_error(office, monkeypatch):
    monkeypatch.setattr(fills, "SEARCHED_MAX", 2)
    monkeypatch.setattr(fills, "UNREAD_MAX", 1)
    for last_name in LAST_NAMES[:3]:
        await send_file(office, [fill_of(last_name, "JOHN", "1980-03-04", "06103")])
    assert (await office.ask("D0", "Sam", "Newman", "1966-06-06")).outcome == "error"
