"""Make up a state: persons with a year of fills, and new files and reviews about them.

SQL statements write the older fills, because workers would need hours. The rules of the product compute their treatments.
"""

import asyncio
import random
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from datetime import date, datetime, timedelta
from itertools import islice
from typing import Final

from bench.extracts import Visit
from bench.load import FIRST_NDC, dea_number, made_at
from handlers.patients.keys import Person, patient_key
from handlers.patients.names import encode_name_sounds, encode_sound
from handlers.program.policy import Policy
from handlers.reviews.treatments import apply_reviews, build_course, join_courses
from messages.envelope import Envelope
from store.contract import Store, Transaction, Value, format_db_timestamp
from store.dispensing import drugs
from store.dispensing.drugs import Composition, Drug
from store.dispensing.program_numbers import request_check_of_programs
from store.messaging import inbox
from store.reviews import reviews
from store.reviews.reviews import Numbers
from store.reviews.treatments import PatientRecord, request_recount, to_month_number
from tests.helpers.asap_writer import Dispensing, write_transaction
from tests.helpers.databases import change

FILLS_PER_PERSON: Final = 20
"""The mean. A person with an even number has 30 fills, the others have 10."""
PEOPLE: Final = 500_000
"""New records are for so many persons at least. In a small store, most of them are new."""
_PRESCRIBERS, _PHARMACIES, _PATTERNS = 20_000, 800, 30
_SYLLABLES: Final = [first + second for first in "BDFGKLMNPRSTVZ" for second in ("A", "EL", "IN", "OR", "US")]
_DRUGS: Final = tuple(
    Drug(f"{no:011d}", name, schedule, drug_class, "over_48_hours", False, Composition(name, "10 mg", "tablet"))
    for no, (name, schedule, drug_class) in enumerate(
        [("oxycodone", "II", "opioid"), ("methylphenidate", "II", "stimulant"), ("diazepam", "IV", "benzodiazepine")]
        * 5,
        start=int(FIRST_NDC),
    )
)
NDCS: Final = tuple(drug.ndc for drug in _DRUGS)
_TABLES: Final = {
    "made_people": "no BIGINT, pattern BIGINT, patient_key TEXT, last_name TEXT, first_name TEXT, born_on TEXT, gender TEXT, "
    "zip TEXT, sounds TEXT, last_sound TEXT, doctors TEXT, pharmacy TEXT, ndc TEXT",
    "made_fills": "pattern BIGINT, doctor INTEGER, day TEXT, month BIGINT",
    "made_courses": "pattern BIGINT, doctor INTEGER, began_on TEXT, prescribed_on TEXT, last_filled_on TEXT, "
    "supply_ends_on TEXT, ends_on TEXT, records BIGINT, is_schedule_v_only BIGINT, reviewed_on TEXT, due_on TEXT, missed TEXT",
}
_DOCTOR, _NUMBER = "substr(doctors, 1 + 9 * doctor, 9)", "replace(day, '-', '') || no"
_FILLS = "FROM made_fills AS f CROSS JOIN made_people AS p WHERE p.pattern = f.pattern"
_RECORDS = f"""
    INSERT INTO dispensations (dispenser, prescription_number, filled_on, fill_number, quantity, partial_fill, state, received_on,
        written_on, days_supply, product_id, prescriber_dea, prescriber_npi, patient_last_name, patient_first_name,
        patient_born_on, patient_gender, patient_zip, species, payment_type, original, warnings, revision, seq)
    SELECT pharmacy, {_NUMBER}, day, 0, '30', 0, 'active', day, day, 22, ndc, {_DOCTOR}, '1234567893', last_name, first_name,
        born_on, gender, zip, '01', '04',
        'PAT*******' || last_name || '*' || first_name || '****' || no || ' Example Street**Hartford*CT*' || zip
        || '*********~DSP*00*' || {_NUMBER} || '*20260101*2*20260101*00*01*' || ndc
        || '*30*22*01*05*00***04*20260101~PRE*1234567893*' || {_DOCTOR} || '***Birch*Kim~AIR******01~', '', 1, {{seq}}
    {_FILLS} AND day = '{{day}}' ORDER BY 1, 2"""
_MISSED = f"INSERT INTO missed_reviews SELECT day, {_DOCTOR}, patient_key {_FILLS} AND day = '{{day}}' ORDER BY 2, 3"
_ASKED_AT, _REQUEST_ID = "day || 'T15:00:00.000000+00:00'", f"'old-' || {_NUMBER}"
_REQUESTS = (
    f"""INSERT INTO history_requests (request_id, requester_id, on_behalf_of, audience, state, criteria, from_on, to_on,
        case_number, reason, persons, patient_ids, asked_at, answered_at, seq)
    SELECT {_REQUEST_ID}, {_DOCTOR}, '', 'treating', 'complete',
        '{{{{"last_name":"' || last_name || '","first_name":"' || first_name || '","date_of_birth":"' || born_on || '"}}}}',
        day, day, '', '', '[]', '["' || patient_key || '"]', {_ASKED_AT}, {_ASKED_AT}, {{seq}} - no
    {_FILLS} AND day = '{{day}}'""",
    f"""INSERT INTO history_releases (patient_id, seq, released_at, request_id, account_id, on_behalf_of, role,
        case_number, reason)
    SELECT patient_key, {{seq}} - no, {_ASKED_AT}, {_REQUEST_ID}, {_DOCTOR}, '', 'Physician (MD/DO)', '', ''
    {_FILLS} AND day = '{{day}}'""",
    f"""INSERT INTO reviews (patient_key, part, reviewer_id, prescriber_id, prescriber_dea, prescriber_npi, reviewed_on,
        reviewed_at, seq)
    SELECT patient_key, '', {_DOCTOR}, {_DOCTOR}, {_DOCTOR}, '', day, {_ASKED_AT}, {{seq}} - no {_FILLS} AND day = '{{day}}'""",
)
"""What a request leaves behind and later work reads. The stored report and the audit entry are left out."""
_BY_PATIENT = f"""
    INSERT INTO patient_records (month, patient_key, filled_on, dispenser, prescription_number, fill_number, quantity,
        partial_fill, zip, prescriber, written_on, days_supply, product_id, has_duty, sold_on)
    SELECT month, patient_key, day, pharmacy, {_NUMBER}, 0, '30', 0, zip, {_DOCTOR}, day, 22, ndc, 1, ''
    {_FILLS} AND month = {{month}} ORDER BY 2, 3"""
# These two are not sorted. Sorted rows would fill each page completely, which no real store has.
_IDENTITIES = """
    INSERT INTO patient_identities SELECT born_on, 0, last_name, first_name, gender, zip, patient_key, sounds, last_sound
    FROM made_people WHERE pattern = {pattern} ON CONFLICT DO NOTHING"""
_TREATMENTS = f"""
    INSERT INTO treatments (patient_id, prescriber, began_on, prescribed_on, last_filled_on, supply_ends_on, ends_on,
        records, is_schedule_v_only, reviewed_on, due_on, missed)
    SELECT patient_key, {_DOCTOR}, began_on, prescribed_on, last_filled_on, supply_ends_on, ends_on,
        records, is_schedule_v_only, reviewed_on, due_on, missed
    FROM made_people AS p CROSS JOIN made_courses AS c WHERE p.pattern = {{pattern}} AND c.pattern = p.pattern"""


def person(no: int) -> Person:
    """Return the person with this number. No two have the same names and birth date."""
    mixed = no * 2_654_435_761
    last_name, first_name = _name(mixed % 150_001, 3), _name(mixed % 1009, 2)
    born_on = date(1935, 1, 1) + timedelta(days=mixed % 29_201)
    return Person(last_name, first_name, born_on.isoformat(), "FM"[no // 2 % 2], f"06{no % 997:03d}", "01")


def _name(number: int, syllables: int) -> str:
    return "".join(_SYLLABLES[number // len(_SYLLABLES) ** place % len(_SYLLABLES)] for place in range(syllables))


def _prescriber(no: int, doctor: int) -> str:
    return dea_number((no * 7 + doctor) % _PRESCRIBERS)


def _visits(file: int, records: int, people: int) -> list[tuple[int, str]]:
    """Return the person and the prescriber of each record in a file."""
    chance = random.Random(file)
    return [(no, _prescriber(no, chance.randrange(2))) for no in chance.choices(range(people), k=records)]


def patients_of(file: int, records: int) -> list[int]:
    """Return the persons of the first records in a file of the whole state."""
    return [no for no, _ in _visits(file, records, PEOPLE)]


def state_file(file: int, records: int, now: datetime, people: int = PEOPLE) -> bytes:
    """Return a pharmacy's file of yesterday. It is the same for the same arguments."""
    return write_file(file, _visits(file, records, people), now)


def write_high_dose(file: int, prescriber: str, now: datetime) -> bytes:
    """Return a file with 180 MME a day for a new person."""
    return write_file(file, [(PEOPLE + file, prescriber)], now, DSP08=_DRUGS[0].ndc, DSP09="360", DSP10="30")


def write_file(file: int, visits: Iterable[tuple[int, str]], now: datetime, **fields: str) -> bytes:
    """Return a pharmacy's file of yesterday, with a fill for each person and prescriber. All have the given ASAP ``fields``."""
    yesterday, found = made_at(now).date() - timedelta(days=1), []
    for place, (no, prescriber) in enumerate(visits):
        own = {
            "PAT12": f"{no} Example Street", "DSP02": f"RX{file}-{place}", "DSP08": NDCS[no % len(NDCS)], "DSP09": "30",
            "DSP10": ("7", "15", "30", "30")[place % 4], "PRE02": prescriber,
        }  # fmt: skip
        found.append(_describe_fill(person(no), yesterday, own | fields))
    return write_transaction("4.2B", f"STATE-{file}", made_at(now), [(_describe_pharmacy(file % _PHARMACIES), found)])


def write_visits(file: int, visits: Iterable[Visit], now: datetime) -> bytes:
    """Return a chain's file with these fills."""
    by_pharmacy = defaultdict(list)
    for visit in visits:
        patient = visit.patient
        own = {
            "PAT09": patient.middle_name, "PAT12": patient.street, "PAT17": patient.phone, "DSP02": f"RX{visit.number}",
            "DSP08": visit.ndc, "DSP09": str(visit.quantity), "DSP10": str(visit.days_supply),
            "PRE02": dea_number(visit.prescriber), "PRE01": "",
        }  # fmt: skip
        by_pharmacy[visit.pharmacy].append(_describe_fill(visit.person, visit.filled_on, own))
    pharmacies = [(_describe_pharmacy(number), found) for number, found in by_pharmacy.items()]
    return write_transaction("4.2B", f"STATE-{file}", made_at(now), pharmacies)


def _describe_pharmacy(number: int) -> dict[str, str]:
    return {"PHA01": "1234567893", "PHA03": dea_number(number), "PHA04": "EXAMPLE PHARMACY"}


def _describe_fill(who: Person, filled_on: date, fields: dict[str, str]) -> Dispensing:
    day = f"{filled_on:%Y%m%d}"
    common = {
        "PAT07": who.last_name, "PAT08": who.first_name, "PAT14": "Hartford", "PAT15": "CT", "PAT16": who.zip,
        "PAT18": who.born_on.replace("-", ""), "PAT19": who.gender, "PAT20": "01", "DSP01": "00", "DSP03": day, "DSP04": "2",
        "DSP05": day, "DSP06": "00", "DSP07": "01", "DSP11": "01", "DSP12": "05", "DSP13": "00", "DSP16": "04",
        "DSP17": day, "PRE01": "1234567893", "PRE05": "Birch", "PRE06": "Kim", "AIR06": "01",
    }  # fmt: skip
    return Dispensing(common | fields)


async def add_past_reviews(tx: Transaction, visits: Iterable[Visit], now: datetime) -> None:
    """Store a review on the day of each fill."""
    envelope = Envelope("past-reviews", "review.recorded", "bench", b"")
    seq = (await inbox.claim_all(tx, [envelope], now))[envelope.key]
    for visit in visits:
        account_id = f"D{visit.prescriber}"
        await reviews.insert(
            tx, patient_key(visit.person), part="", reviewer_id=account_id, prescriber_id=account_id,
            numbers=Numbers(dea_number(visit.prescriber)), reviewed_on=visit.filled_on, reviewed_at=now, seq=seq,
        )  # fmt: skip


async def add_reviews(tx: Transaction, file: int, records: int, now: datetime, people: int) -> None:
    """Store a review for every third record of a file, on its date written."""
    envelope = Envelope(f"reviews-{file}", "review.recorded", "bench", b"")
    seq = (await inbox.claim_all(tx, [envelope], now))[envelope.key]
    for no, prescriber in _visits(file, records, people)[::3]:
        await reviews.insert(
            tx, patient_key(person(no)), part="", reviewer_id="R", prescriber_id="R", numbers=Numbers(prescriber),
            reviewed_on=made_at(now).date() - timedelta(days=1), reviewed_at=now, seq=seq,
        )  # fmt: skip


async def add_drugs(store: Store, now: datetime) -> None:
    """Store the drugs of the state."""
    entries = [drugs.encode_entry(drugs.DrugEntry(drug, "operator", format_db_timestamp(now))) for drug in _DRUGS]
    await store.write(lambda tx: tx.insert_all("drugs.put", entries))
    await store.write(request_recount)
    await store.write(request_check_of_programs)


async def add_people(store: Store, numbers: range, today: date, *, is_reviewed: bool = False) -> None:
    """Store these persons with their fills of the last year, and all that the projection computes from them.

    ``is_reviewed`` says that each fill has a review, which the caller stores with ``add_requests``.
    """
    days = await _create_tables(store, numbers, today, is_reviewed=is_reviewed)
    computed = [
        "INSERT INTO record_months SELECT DISTINCT month FROM made_fills WHERE true ON CONFLICT DO NOTHING",
        *(_BY_PATIENT.format(month=month) for month in sorted(set(map(to_month_number, days)))),
        *(_MISSED.format(day=day) for day in days if not is_reviewed),
        *(sql.format(pattern=pattern) for sql in (_IDENTITIES, _TREATMENTS) for pattern in range(_PATTERNS)),
    ]
    # The projection does not read messages with a negative number.
    records = (_RECORDS.format(day=day, seq=seq) for seq, day in enumerate(days, -len(days)))
    await asyncio.gather(_run(store, records), _run(store, computed))
    await _run(store, (f"DROP TABLE {table}" for table in _TABLES))


async def add_requests(store: Store, numbers: range, today: date) -> None:
    """Store a prescriber's request for a patient report on the day of each of these persons' older fills."""
    days = await _create_tables(store, numbers, today, is_reviewed=True)
    first_seqs = {day: place * numbers.stop for place, day in enumerate(days, -len(days))}
    await _run(store, (sql.format(day=day, seq=seq) for sql in _REQUESTS for day, seq in first_seqs.items()))
    await _run(store, (f"DROP TABLE {table}" for table in _TABLES))


async def _create_tables(store: Store, numbers: range, today: date, *, is_reviewed: bool) -> list[str]:
    """Create the tables from which the statements copy. Return the days that have fills, oldest first."""
    fills = [
        (pattern, doctor, day)
        for pattern in range(_PATTERNS)
        for doctor in (0, 1)
        for day in _days(pattern, doctor, today)
    ]
    await _create(store, "made_people", map(_person_row, sorted(numbers, key=lambda no: no % _PATTERNS)))
    await _create(store, "made_fills", ((*one, to_month_number(one[2])) for one in fills))
    await _create(store, "made_courses", _courses(today, is_reviewed=is_reviewed))
    return sorted({day for *_, day in fills})


def _days(pattern: int, doctor: int, today: date) -> list[str]:
    """Return the days of one prescriber's fills: a course of a whole year, or two short ones."""
    places = (0, 1, 9, 10, 11) if pattern % 2 else range(15)
    return [(today - timedelta(days=3 + pattern + 11 * doctor + 22 * place)).isoformat() for place in places]


def _courses(today: date, *, is_reviewed: bool) -> Iterator[Sequence[Value]]:
    policy = Policy()
    for pattern in range(_PATTERNS):
        for doctor in (0, 1):
            records = [
                PatientRecord(0, "", day, "", "", 0, "", 0, "", "", day, 22, "", 1)
                for day in _days(pattern, doctor, today)
            ]
            review_days = _days(pattern, doctor, today) if is_reviewed else ()
            for course in join_courses([build_course("", record, "II", policy) for record in records]):
                reviewed = apply_reviews(course, review_days, policy)
                yield pattern, doctor, *reviewed[2:-1]  # without the patient, the prescriber and the person


def _person_row(no: int) -> Sequence[Value]:
    who = person(no)
    return (
        no, no % _PATTERNS, patient_key(who), *who[:5],
        encode_name_sounds(who.last_name, who.first_name), encode_sound(who.last_name),
        _prescriber(no, 0) + _prescriber(no, 1), dea_number(no % _PHARMACIES), _DRUGS[no % len(_DRUGS)].ndc,
    )  # fmt: skip


async def _create(store: Store, table: str, rows: Iterator[Sequence[Value]]) -> None:
    await change(store, f"CREATE TABLE {table} ({_TABLES[table]})")
    while some := list(islice(rows, 2000)):
        await change(store, f"INSERT INTO {table} VALUES {str(some)[1:-1].replace('None', 'NULL')}")
    await _run(store, (f"CREATE INDEX {table}_by_pattern ON {table} (pattern)", f"ANALYZE {table}"))


async def _run(store: Store, statements: Iterable[str]) -> None:
    for statement in statements:
        await change(store, statement)
