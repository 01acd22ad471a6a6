"""A pharmacy that does what a warning says gets the right patient report (rules 47 to 49)."""

from dataclasses import replace
from datetime import timedelta
from functools import partial

import pytest

from messages.asap.severities import CHECKS
from notifier.render import build_preview
from store.dispensing.drugs import Composition
from tests.helpers.asap_writer import write_transaction, write_void
from tests.helpers.histories import SearchOffice
from tests.helpers.people import open_account
from tests.helpers.pharmacy_files import (
    CREATED,
    NERVE,
    OPIOID,
    PHARMACY,
    TABLE,
    dispensing,
    file,
    hand_in,
    load_drugs,
    register,
)
from tests.unit.handlers.bench import HandlerBench, example_programme
from workers.factory import use_patient_secret

new, revise, void = (partial(dispensing, "7001", status) for status in ("00", "01", "02"))
LATER, FEWER, SHORTER, OTHER_DRUG = {"DSP05": "20260613"}, {"DSP09": "20"}, {"DSP10": "5"}, {"DSP08": NERVE}
REFILL, PART, RENUMBERED, CASH = {"DSP06": "1"}, {"DSP13": "02"}, {"DSP02": "7002"}, {"DSP16": "01"}
VOID_FIRST = "void the later fill"
BOTH = "If both were dispensed"


@pytest.fixture
async def bench(store):
    await use_patient_secret(store)
    bench = HandlerBench(store, example_programme())
    await register(bench)
    await load_drugs(bench)
    return bench


def at(minutes):
    return CREATED + timedelta(minutes=minutes)


async def submit(bench, *files):
    """Send files, or lists of records that are each newer than the one before. Return the last one's warnings."""
    for records in files:
        body = records if isinstance(records, bytes) else file(f"T{bench.seq}", *records, created_at=at(bench.seq))
        report = await hand_in(bench, body)
    return [fault["message"] for fault in report["faults"]]


def subject(bench, index=-1):
    return build_preview(bench.written[index]).subject.partition(" – ")[0]


async def read_report(bench):
    """Return how each fill in the patient's report differs from ``new()``."""
    await open_account(bench.store, "doctor")
    answer = await SearchOffice(bench.store, bench.programme, bench.now).ask("doctor", "Robin", "Example", "1980-01-01")
    usual = {
        "DSP02": "7001", "DSP05": "20260612", "DSP06": "0", "DSP08": OPIOID, "DSP09": "30", "DSP10": "10", "DSP13": "00",
        "marks": (),
    }  # fmt: skip
    differences = []
    for fill in answer.report.fills if answer.report else ():
        shown = {
            "DSP02": fill.prescription_number, "DSP05": f"{fill.filled_on:%Y%m%d}", "DSP06": str(fill.fill_number),
            "DSP08": fill.ndc, "DSP09": fill.quantity, "DSP10": str(fill.days_supply), "DSP13": f"{fill.partial_fill:02}",
            "marks": fill.marks,
        }  # fmt: skip
        differences.append(dict(shown.items() - usual.items()))
    return sorted(differences, key=len)


OLDER = partial(file, "OLD", created_at=at(1))
CASES = [
    *(("R29", [[revise(**key)]], "void the earlier record", [void()], [key]) for key in (REFILL, RENUMBERED, PART)),
    ("R29.void", [[void(**REFILL)]], "of the original record", [void()], []),
    ("R32", [[new(**LATER)]], "void it", [void()], [LATER]),
    ("R32", [[new(**LATER)]], "void it", [void(**LATER)], [{}]),
    ("R32", [[new(**LATER)]], VOID_FIRST, [void(**LATER), new(**LATER, **REFILL)], [{}, LATER | REFILL]),
    ("R32", [[new(**LATER)]], VOID_FIRST, [void(**LATER), new(**LATER, **PART)], [{}, LATER | PART]),
    ("R32.revised", [[revise(**FEWER)]], "Void the record with quantity 30", [void()], [FEWER]),
    ("R32.revised", [[revise(**FEWER)]], VOID_FIRST, [void(**FEWER), new(**FEWER, **PART)], [{}, FEWER | PART]),
    ("R32.active", [[revise(**LATER)]], "date filled June 12", [void()], [LATER]),
    ("R32.active", [[revise(**LATER)]], "void that", [void(**LATER), new(**LATER, **REFILL)], [{}, LATER | REFILL]),
    ("R33", [[revise()], OLDER(revise(**SHORTER))], "send this change again", [revise(**SHORTER)], [SHORTER]),
    ("R33.active", [[revise()], OLDER(void())], "void this prescription", [void()], []),
    ("R33.voided", [[void()], OLDER(new())], "as a new one", [new()], [{}]),
    ("R33.replaced", [[void(), new(**FEWER)], OLDER(new())], "quantity 20", [new(), void(**FEWER)], [{}]),
    ("R33.replaced", [[void(), new(**FEWER, **LATER)], OLDER(new())], BOTH, [new(**PART)], [PART, FEWER | LATER]),
    ("R33.order", [[new(**SHORTER), void(DSP10="7")]], "again as a new record", [new(**SHORTER)], [SHORTER]),
    ("R33.file", [OLDER(new()), write_void("4.2B", "OLD", at(2))], "void each", [void()], []),
    ("R34", [[new(**OTHER_DRUG)]], "as a revision", [revise(**OTHER_DRUG)], [OTHER_DRUG]),
    ("R34", [[new(**OTHER_DRUG)]], BOTH, [new(**OTHER_DRUG, **RENUMBERED)], [{}, OTHER_DRUG | RENUMBERED]),
    ("R34", [[new(**CASH)]], BOTH, [new(**CASH, **PART)], [{}, PART]),
    ("R34.revised", [[revise(**SHORTER)], [new()]], "as a revision", [revise()], [{}]),
    (
        "R34.revised",
        [[revise(**OTHER_DRUG, **SHORTER)], [new()]],
        BOTH,
        [new(**REFILL)],
        [REFILL, OTHER_DRUG | SHORTER],
    ),
    ("R29.file", [write_void("4.2B", "FRIST", at(2))], "control number", write_void("4.2B", "FIRST", at(3)), []),
    ("R12.year", [[revise(DSP10="999")]], "send a revision", [revise()], [{}]),
    ("R35.days", [[revise(DSP10="300")]], "send a revision", [revise()], [{}]),
]


@pytest.mark.long
@pytest.mark.parametrize(("check", "mistake", "advice", "repair", "fills"), CASES, ids=[case[0] for case in CASES])
async def test_following_a_warning_repairs_the_report(bench, check, mistake, advice, repair, fills):
    warnings = await submit(bench, file("FIRST", new()), *mistake)
    (warning,) = (text for text in warnings if text.startswith(CHECKS[check].problem.partition("{")[0]))
    assert advice in warning
    await submit(bench, repair)
    assert await read_report(bench) == fills


UNMATCHED = "1 correction matched no record"
ACCEPTED = "Your record was accepted"


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ([[revise(**REFILL)]], UNMATCHED),
        ([[void(**REFILL), void(**RENUMBERED)]], "2 corrections matched no record"),
        ([[void()], [revise()]], UNMATCHED),
        ([[void()], [void(), void(**REFILL)]], UNMATCHED),
        ([[revise(**REFILL), void(**REFILL)]], UNMATCHED),
        ([[revise(**FEWER)]], f"Review needed: {UNMATCHED}"),
        ([[void(**REFILL), new(**RENUMBERED, PAT07="")]], "Action needed: 1 of 2 records rejected, 1 unmatched"),
        ([[revise()]], ACCEPTED),
        ([[revise(DSP10="1")]], ACCEPTED),
        ([[void()], [void()]], ACCEPTED),
        ([[revise(), void()], [revise(), void()]], "All 2 records accepted"),
        ([[new(**RENUMBERED, PAT07="")], [void(**RENUMBERED)]], ACCEPTED),
        ([[new(**RENUMBERED, PAT07="")], [revise(**RENUMBERED)]], ACCEPTED),
    ],
)
async def test_the_subject_names_a_correction_that_matched_nothing(bench, files, expected):
    await submit(bench, [new()], *files)
    assert subject(bench) == expected


@pytest.mark.parametrize(("severity", "expected"), [("off", ACCEPTED), ("error", f"Action needed: {UNMATCHED}")])
async def test_the_subject_follows_the_severity(store, severity, expected):
    bench = HandlerBench(store, example_programme(check_severities={"R29": severity}))
    await register(bench)
    await submit(bench, [void()])
    assert subject(bench) == expected


async def test_each_pharmacy_of_a_chain_hears_only_of_its_own_corrections(bench):
    await register(bench, submitters=("chain",))
    await register(bench, dea="AS1234563", npi=None, ncpdp=None, contact_email="o@example.org", submitters=("chain",))
    voids = [void(DSP02=str(number)) for number in range(150)]
    body = write_transaction("4.2B", "A", CREATED, [(PHARMACY, voids), ({"PHA03": "AS1234563"}, [new()])])
    await hand_in(bench, body, sender="chain")
    assert [subject(bench, -2), subject(bench)] == ["150 corrections matched no record", ACCEPTED]


async def test_a_repeated_replacement_does_not_become_late(bench):
    await submit(bench, [new()], [void(), new(**SHORTER)])
    bench.now += timedelta(days=3)
    await submit(bench, [void(), new(**SHORTER)])
    assert await read_report(bench) == [SHORTER]


@pytest.mark.parametrize(
    "records", [[new(DSP10="300"), revise()], [new(DSP09="6000"), void(DSP09="6000"), new()]], ids=["days", "quantity"]
)
async def test_the_warning_about_a_repeated_typo_allows_for_its_correction(bench, records):
    await load_drugs(bench, [replace(TABLE[0], composition=Composition("oxycodone", "5 mg", "tablet"))])
    (warning,) = await submit(bench, records, records)
    assert "Unless you have already corrected this record, patient reports show" in warning
    assert await read_report(bench) == [{}]


@pytest.mark.parametrize(
    ("typo", "advice", "repair"),
    [
        ({"DSP11": "02"}, "send a revision, because a new record would be ignored", [revise()]),
        ({"DSP11": "03", "DSP09": "2"}, "void this record and send a new one", [void(DSP09="2"), new()]),
        ({"DSP09": "6000"}, "void this record and send a new one", [void(DSP09="6000"), new()]),
    ],
)
async def test_a_questionable_record_needs_review_until_it_is_corrected(bench, typo, advice, repair):
    await load_drugs(bench, [replace(TABLE[0], composition=Composition("oxycodone", "5 mg", "tablet"))])
    report = await hand_in(bench, file("FIRST", new(**typo)))
    (warning,) = report["faults"]
    assert (report["status"], warning["check"]) == ("accepted", "R35")
    assert advice in warning["message"]
    assert subject(bench).startswith("Review needed")
    assert await submit(bench, repair) == []
    assert "accepted" in subject(bench)
    assert await read_report(bench) == [{}]


async def test_a_subject_that_asks_for_a_review_has_room_for_the_control_number(bench):
    await hand_in(bench, file("20260615-093000", new(DSP10="300")))
    assert subject(bench).startswith("Review needed")
    assert build_preview(bench.written[-1]).subject.endswith("file 20260615-093000")


async def test_a_days_supply_of_over_a_year_needs_review_until_it_is_voided(bench):
    (_,) = await submit(bench, [new(DSP10="999")])
    assert subject(bench).startswith("Review needed")
    assert await submit(bench, [void(DSP10="999")]) == []
    assert not subject(bench).startswith("Review needed")


@pytest.mark.parametrize(("days_supply", "needs_review"), [("0", False), ("999", True)], ids=["error", "warning"])
async def test_an_unlisted_days_supply_asks_for_a_review_only_as_a_warning(bench, days_supply, needs_review):
    rejected = [dispensing(str(number), DSP09="0") for number in range(100)]
    report = await hand_in(bench, file("FIRST", *rejected, new(DSP10=days_supply)))
    assert {fault["check"] for fault in report["faults"]} == {"R11"}
    assert ("review" in report["text"]) == needs_review


@pytest.mark.parametrize("severity", ["off", "warning", "error"])
async def test_only_a_warning_about_a_questionable_record_asks_for_a_review(store, severity):
    bench = HandlerBench(store, example_programme(check_severities={"R35": severity}))
    await load_drugs(bench)
    report = await hand_in(bench, file("FIRST", new(DSP10="300")))
    assert ("review" in report["text"]) == (severity == "warning")
