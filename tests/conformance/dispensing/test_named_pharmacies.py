"""An email that asks for a call or a new file names the pharmacies (rule 47)."""

from dataclasses import replace
from datetime import date

import pytest

from notifier.render import build_preview
from tests.helpers.asap_writer import write_transaction
from tests.helpers.pharmacy_files import CREATED, dispensing, hand_in, register
from tests.unit.handlers.bench import HandlerBench, example_programme

STORES = {"Elm": "AB1234563", "Oak": "AS1234563", "Ash": "BB5851197", "Fir": "FE1234563"}


@pytest.fixture
async def bench(store):
    bench = HandlerBench(store, example_programme())
    for name, dea in STORES.items():
        await register(
            bench, dea=dea, npi=None, ncpdp=None, name=name, contact_email=f"{name}@example.org", submitters=("chain",)
        )
    return bench


def chain_file(*names, **fields):
    return write_transaction(
        "4.2B", "T1", CREATED, [({"PHA03": STORES[name]}, [dispensing(**fields)]) for name in names]
    )


def texts(bench):
    return [" ".join(build_preview(mail).text.split()) for mail in bench.written[-len(bench.mails) :]]


async def test_a_failed_file_s_email_names_a_contact_s_own_pharmacy_and_all_of_a_sender_s(bench):
    body = chain_file("Elm", "Oak").replace(b"TT*", b"XX*")
    await hand_in(bench, body, sender="chain")
    elms, oaks = texts(bench)
    assert ("is for Elm." in elms, "is for Oak." in oaks) == (True, True)
    bench.programme = replace(bench.programme, submitters={"chain": "chain@example.org", "stranger": "x@example.org"})
    await hand_in(bench, body, sender="chain")
    assert "is for Elm, Oak." in texts(bench)[0]
    await hand_in(bench, body, sender="stranger")
    assert "Elm" not in texts(bench)[0]


@pytest.mark.parametrize("has_failed", [False, True])
@pytest.mark.parametrize(
    ("names", "expected"),
    [
        (["Elm"], "Elm (AB1234563), submitted"),
        (STORES, "Elm (AB1234563), Oak (AS1234563), Ash (BB5851197) and 1 more,"),
    ],
)
async def test_the_daily_email_says_whom_to_call(bench, names, expected, has_failed):
    body = chain_file(*names, DSP10="x")
    await hand_in(bench, body.replace(b"TT*", b"XX*") if has_failed else body, sender="chain")
    await bench.sweep(date(2026, 6, 24), "administrators_digest")
    (row,) = bench.digest["Submissions with uncorrected errors (1)"]
    assert row.startswith(expected)
