"""Bring the records of the matching benchmark through the product, and note what it makes of them."""

import re
import tempfile
from collections import defaultdict
from collections.abc import AsyncIterator, Iterable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace
from datetime import date, timedelta
from functools import partial
from itertools import batched
from pathlib import Path
from typing import Final

from bench.matching.people import Record, Seen
from handlers.outcomes import Done
from handlers.patients.keys import Person, patient_key
from handlers.patients.names import encode_sound
from handlers.patients.search import Search
from handlers.reviews.projection import build_policy_fingerprint
from messages.dispensation import DispensationFileSubmitted
from messages.history import Criteria
from messages.history_report import HistoryAnswer
from messages.values.identifiers import dea_is_valid
from store.contract import Transaction
from store.patients import identities
from store.patients.patients import KEY_DIGITS
from store.reviews import treatments
from tests.helpers.asap_writer import Dispensing, write_transaction
from tests.helpers.databases import change, rows, sqlite_store
from tests.helpers.histories import OFFICE, Office
from tests.helpers.people import open_account
from tests.helpers.records import NOW, OPIOID, know_drugs
from workers.factory import use_patient_secret
from workers.projection.projection import TreatmentsProjection

_FILE_RECORDS: Final = 5000
_DAY: Final = f"{NOW - timedelta(days=1):%Y%m%d}"
_FILL: Final = {
    "PAT15": "CT", "PAT20": "01", "DSP01": "00", "DSP03": _DAY, "DSP04": "0", "DSP05": _DAY, "DSP06": "0", "DSP07": "01",
    "DSP08": OPIOID, "DSP09": "120", "DSP10": "30", "DSP11": "01", "DSP12": "05", "DSP13": "00", "DSP16": "04",
    "PRE01": "1234567893", "PRE05": "BIRCH", "PRE06": "KIM",
}  # fmt: skip
"""Each record is 60 MME a day from a prescriber of its own. So only records that count together cause an alert."""
_ALERTING: Final = replace(OFFICE, policy=OFFICE.policy.model_copy(update={"alert_daily_mme": 90}))
_SEPARATORS: Final = re.compile(r"[*~]")


def key_of(one: Record) -> str:
    return patient_key(Person(one.last_name, one.first_name, one.born_on, one.gender, one.zip, "01"))


def _dea_number(no: int) -> str:
    return next(filter(dea_is_valid, (f"BX{no:06}{digit}" for digit in range(10))))


@dataclass
class MatchingSite:
    """A store and a doctor. The prescription number and the town of a fill name its record; no comparison reads them."""

    office: Office
    _prescribed: dict[str, Record] = field(default_factory=dict)
    _answers: dict[tuple[str, str, str], HistoryAnswer] = field(default_factory=dict)

    async def add_bystanders(self, records: Sequence[Record]) -> None:
        """Store people who are found like all others, but are not compared with each other or assessed alone."""
        store = self.office.store
        await self._submit(records)
        await self.office.read_all()
        while forms := await store.read(partial(identities.load_uncompared, limit=_FILE_RECORDS)):
            sounds = {one: encode_sound(one.last_name) or "-" for one in forms}
            await store.write(partial(identities.mark_compared, sounds=sounds))
        await self._project()

    async def add(self, records: Sequence[Record], *, has_alerts: bool = False) -> None:
        """Store records, and run the projection until it is idle."""
        if has_alerts:
            self.office.programme = _ALERTING
            await self.office.store.write(
                lambda tx: treatments.save_policy_fingerprint(tx, build_policy_fingerprint(_ALERTING.policy))
            )
        await self._submit(records)
        await self._project()

    async def revise(self, records: Sequence[Record]) -> None:
        """Replace the stored records that have these IDs, and run the projection until it is idle."""
        prescribers = {one.id: prescriber for prescriber, one in self._prescribed.items()}
        revisions = [(one, self._fill(one, prescribers[one.id], status="01")) for one in records]
        await self._send_file("REVISIONS", revisions, hours_ago=5)
        assert await self.office.count("dispensation_versions") == len(records), "a revision was refused"
        await self._project()

    async def _project(self) -> None:
        office = self.office
        office.now += timedelta(minutes=1)  # the lease of the last projection has ended
        projection = TreatmentsProjection(office.store, office.programme, lambda: office.now, "one")
        while await projection.run_once() or not await projection.is_done():
            pass

    async def _submit(self, records: Sequence[Record]) -> None:
        for batch in batched(records, _FILE_RECORDS):
            name, fills = f"FILE-{len(self._prescribed)}", []
            for one in batch:
                fills.append((one, self._fill(one, _dea_number(10 + len(self._prescribed)))))
            await self._send_file(name, fills, hours_ago=6)
        assert await self.office.count("dispensations") == len(self._prescribed), "a record was refused"

    async def _send_file(self, name: str, fills: Iterable[tuple[Record, Dispensing]], *, hours_ago: int) -> None:
        by_pharmacy = defaultdict(list)
        for one, fill in fills:
            by_pharmacy[_dea_number(one.id.endswith("B"))].append(fill)
        pharmacies = [({"PHA03": dea, "PHA04": "EXAMPLE PHARMACY"}, own) for dea, own in by_pharmacy.items()]
        body = write_transaction("4.2B", name, NOW - timedelta(hours=hours_ago), pharmacies)
        outcome = await self.office.send(DispensationFileSubmitted(body=body))
        assert isinstance(outcome, Done), outcome

    def _fill(self, one: Record, prescriber: str, status: str = "00") -> Dispensing:
        self._prescribed[prescriber] = one
        written = {
            "PAT02": "07" if one.number else "", "PAT03": one.number, "PAT07": one.last_name, "PAT08": one.first_name,
            "PAT09": one.middle_name, "PAT12": one.street or "UNKNOWN", "PAT14": one.id, "PAT16": one.zip,
            "PAT17": one.phone, "PAT18": one.born_on.replace("-", ""), "PAT19": one.gender, "DSP02": one.id,
            "PRE02": prescriber, "DSP01": status,
        }  # fmt: skip
        return Dispensing(_FILL | {name: _SEPARATORS.sub(" ", value) for name, value in written.items()})

    async def report_of(self, one: Record) -> Seen:
        """Ask by names and birth date. From a list, choose the patient who has this record."""
        asked = one.first_name, one.last_name, one.born_on
        if asked not in self._answers:
            self._answers[asked] = await self._ask(*asked)
        if self._answers[asked].report is not None:
            return _seen_in(self._answers[asked])
        towns = {listed.no: listed.town for listed in self._answers[asked].persons}
        for no in sorted(towns, key=lambda no: (towns[no] != one.id, not towns[no].startswith(one.person))):
            listed = self._answers.pop(asked, None) or await self._ask(*asked)
            seen = _seen_in(await self.office.choose("doctor", listed, no))
            if one.id in seen.joined:
                return seen._replace(had_to_choose=True)
        return Seen(had_to_choose=True)

    async def _ask(self, first_name: str, last_name: str, born_on: str) -> HistoryAnswer:
        self.office.now += timedelta(seconds=21)  # one user may make 30 searches in ten minutes
        return await self.office.ask("doctor", first_name, last_name, born_on)

    async def listed(self, questions: Iterable[Record], *, has_zip: bool, most: int) -> list[list[str]]:
        """Return the records of those whom a search releases or lists, for each question."""

        async def unit(tx: Transaction) -> list[list[str]]:
            found = []
            for one in questions:
                criteria = Criteria(
                    last_name=one.last_name, first_name=one.first_name, date_of_birth=date.fromisoformat(one.born_on),
                    zip=one.zip if has_zip else None,
                )  # fmt: skip
                found.append([match.town for match in (await Search(tx).persons(criteria))[:most]])
            return found

        return await self.office.store.read(unit)

    async def beside(self, keys: Iterable[str]) -> dict[str, list[str]]:
        """Return the records of those whom a report names as similar, for each patient key."""

        async def unit(tx: Transaction) -> dict[str, list[str]]:
            return {key: [match.town for match in await Search(tx).beside([key])] for key in keys}

        return await self.office.store.read(unit)

    async def proposed(self) -> set[frozenset[str]]:
        """Return the pairs of patient keys that are proposed for merging."""
        found = await rows(self.office.store, "SELECT patient_id, other_id FROM patient_proposals WHERE other_id <> ''")
        return {frozenset(one[:KEY_DIGITS] for one in pair) for pair in found}

    async def alerted(self) -> set[str]:
        """Return the records whose prescribers get an alert."""
        found = await rows(self.office.store, "SELECT DISTINCT prescriber FROM clinical_alerts")
        return {self._prescribed[prescriber].id for (prescriber,) in found}


def _seen_in(answer: HistoryAnswer) -> Seen:
    report = answer.report
    assert report is not None, answer.outcome
    similar = (report.patient and report.patient.similar) or ()
    likeness = {one.town: one.likeness for one in similar}
    has_caution = any(one.code == "similar_persons" for one in report.cautions)
    return Seen(
        joined=frozenset(one.prescription_number for one in report.fills),
        named=frozenset(likeness),
        cautioned=frozenset(one for one, its in likeness.items() if has_caution and its != "weak"),
        same=frozenset(one for one, its in likeness.items() if its == "same"),
    )


@asynccontextmanager
async def new_site() -> AsyncIterator[MatchingSite]:
    """Provide an empty SQLite store with drugs and a doctor."""
    with tempfile.TemporaryDirectory(prefix="pmp-bench-") as folder:
        async with sqlite_store(Path(folder, "store.db")) as store:
            await change(store, "PRAGMA synchronous=OFF")
            await use_patient_secret(store)
            await know_drugs(store)
            await open_account(store, "doctor", dea="AS1234563")
            yield MatchingSite(Office(store))
