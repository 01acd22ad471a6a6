"""The pharmacies of a chain's file share the reply's list of faults, but each one's email has its own (rule 47)."""

from datetime import timedelta

import pytest

from notifier.render import build_preview
from tests.helpers.asap_writer import write_transaction, write_void
from tests.helpers.pharmacy_files import CREATED, PHARMACY, dispensing, hand_in, register
from tests.unit.handlers.bench import HandlerBench, example_programme

pytestmark = pytest.mark.long

NUMBERS = [str(number) for number in range(7000, 7130)]
BAD, CHANGED = {"DSP09": "none"}, {"DSP10": "5"}
STORES = {"first@example.org": "AB1234563", "second@example.org": "AS1234563", "third@example.org": "BB5851197"}


@pytest.fixture
async def bench(store):
    bench = HandlerBench(store, example_programme())
    for address, dea in STORES.items():
        await register(bench, dea=dea, npi=None, ncpdp=None, contact_email=address, submitters=("chain", "gateway"))
    return bench


def chain_file(minute, first, second, status="00"):
    """Return a file in which the first store has many records, and the others one. The third one's is always new."""
    records = (
        [dispensing(number, status, **first) for number in NUMBERS],
        [dispensing("8001", status, **second)],
        [dispensing(f"900{minute}")],
    )
    blocks = [
        (PHARMACY | {"PHA01": "", "PHA02": "", "PHA03": dea}, own)
        for dea, own in zip(STORES.values(), records, strict=True)
    ]
    return write_transaction("4.2B", f"T{minute}", CREATED + timedelta(minutes=minute), blocks)


def emails(bench):
    return [build_preview(mail) for mail in bench.written[-len(bench.mails) :]]


@pytest.mark.parametrize("first", [BAD, CHANGED], ids=["after errors", "after warnings"])
@pytest.mark.parametrize(("second", "subject"), [(BAD, "Action needed"), (CHANGED, "Review needed")])
async def test_one_store_does_not_crowd_out_another(bench, first, second, subject):
    await hand_in(bench, chain_file(0, {}, {}), sender="chain")
    body = chain_file(1, first, second)
    report = await hand_in(bench, body, sender="chain")
    assert (len(report["faults"]), report["faults_total"]) == (100, 131)
    assert ("please review" in report["text"]) == (CHANGED in (first, second))

    crowded, affected, clean = emails(bench)
    assert "Only 100 of the 130" in crowded.text
    assert affected.subject.startswith(subject)
    assert [affected.text.count("- Prescription "), affected.text.count("Prescription 8001")] == [1, 1]
    assert clean.subject.startswith("Your record was accepted")
    assert "errors and warnings" not in clean.text
    assert (await hand_in(bench, body, sender="chain"), bench.sent) == (report, [])


async def test_a_file_that_is_sent_again_emails_an_unlisted_warning_once(bench):
    body = chain_file(0, {}, {})
    await hand_in(bench, body, sender="chain")
    await hand_in(bench, chain_file(1, {}, {}, status="02"), sender="chain")
    report = await hand_in(bench, body, sender="chain")
    _, affected = emails(bench)
    assert "Prescription 8001" in affected.text
    assert (await hand_in(bench, body, sender="chain"), bench.sent) == (report, [])


async def test_the_void_of_a_file_names_the_store_of_a_fill_that_stays(bench):
    await hand_in(bench, chain_file(0, {}, {}))
    await hand_in(bench, chain_file(1, BAD, CHANGED, status="01"))
    await hand_in(bench, write_void("4.2B", "T0", CREATED + timedelta(minutes=5)))
    (email,) = emails(bench)
    assert "Prescription 8001, filled on June 12, 2026, AS1234563:" in " ".join(email.text.split())
