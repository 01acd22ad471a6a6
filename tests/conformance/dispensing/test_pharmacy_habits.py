"""After a submission, each fill that it mentions is in effect as it was sent, or the status report says otherwise.

To try other pharmacies, set ``PHARMACY_SEEDS`` to a range such as ``1000:1500``.
"""

import os
from collections import Counter

import pytest

from tests.conformance.dispensing.pharmacy_habits import Pharmacy
from tests.helpers.pharmacy_files import load_drugs
from tests.unit.handlers.bench import HandlerBench, example_programme
from workers.factory import use_patient_secret

SEEDS = range(*map(int, os.environ.get("PHARMACY_SEEDS", "0:20").split(":")))
PER_STORE = 10


@pytest.mark.long
@pytest.mark.parametrize("first", range(0, len(SEEDS), PER_STORE))
async def test_a_pharmacy_is_told_what_clinicians_will_see(store, first):
    await use_patient_secret(store)
    bench = HandlerBench(store, example_programme())
    await load_drugs(bench)
    findings, tally = [], Counter()
    for seed in SEEDS[first : first + PER_STORE]:
        pharmacy = Pharmacy(bench, seed)
        await pharmacy.play()
        findings += pharmacy.findings
        tally += pharmacy.tally
    print(f"{len(findings)} findings, {dict(tally)}")
    assert not findings, "\n".join(findings)
