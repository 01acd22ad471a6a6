"""Play the year day by day, and compare each morning's review digests with the model."""

import asyncio
import json
import math
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from datetime import UTC, datetime, time
from typing import Any
from unittest.mock import patch

from handlers.context import Context, ProgramSettings
from handlers.program.policy import Policy
from handlers.program.publishers import Publishers
from handlers.reviews.sweeps import review_due
from handlers.secrets import Vault
from handlers.sweeps import run_in_pages
from messages.codec import Limits
from messages.envelope import ASAP, Envelope
from messages.message import GROUPS
from store.contract import Store, Transaction
from store.reviews import treatments
from tests.helpers.asap_writer import write_transaction
from tests.helpers.databases import change, rows
from tests.helpers.drug_table import put_drugs
from tests.helpers.people import DELEGATE, RESIDENT, link, open_account
from tests.helpers.records import drug
from tests.simulation.year.model import Model
from tests.simulation.year.papers import (
    DRUGS,
    HOSPITAL,
    PHARMACY,
    dispensing_of,
    facts_of,
    id_of,
    number_of,
    on,
    record_of,
)
from tests.simulation.year.story import DAYS, SentMessage, Story
from workers.consumer.attempt import Attempt
from workers.consumer.processor import Processor
from workers.projection.projection import TreatmentsProjection

TABLES = {
    "patient_records": "dispenser, prescription_number, filled_on, fill_number, quantity, partial_fill",
    "treatments": "patient_id, prescriber, began_on",
    "missed_reviews": "patient_id, prescriber, written_on",
}


def _programme() -> ProgramSettings:
    return ProgramSettings(
        Policy(), Vault({}), ("a@example.org",), publishers=Publishers({"portal": ("*",)}, {"portal": GROUPS})
    )


@dataclass
class Year:
    store: Store
    story: Story
    model: Model = field(default_factory=Model)
    today: int = 0
    digests: int = 0
    overtaken: int = 0
    """How often something newer was said of a record before its file arrived (rule 49)."""
    _held: dict[int, list[tuple[Envelope, int, list[SentMessage]]]] = field(default_factory=lambda: defaultdict(list))
    """Files on their way, by the day of their arrival: made on which day, with what in them."""
    _sent: int = 0
    _programme: ProgramSettings = field(default_factory=_programme)

    def now(self) -> datetime:
        """Return noon in New York."""
        return datetime.combine(on(self.today), time(17), UTC)

    async def live(self) -> None:
        """Play all days. Stop at the first difference."""
        await self._settle_in()
        for one, other in self.story.namesakes.items():
            self.model.patients.merge(one, other)  # nobody knows yet that they are two
        self.projection = TreatmentsProjection(self.store, self._programme, self.now, "one")
        with ThreadPoolExecutor(1) as threads:
            processor = Processor(self.store, self._programme, self.now, threads, Limits())
            for day, sent in enumerate(self.story.days):
                self.today = day
                told = await self.told()
                is_monday = on(self.today).weekday() == 0
                assert told == self.model.digests(self.today, is_monday=is_monday), on(self.today)
                self.digests += len(told)
                arriving = self._arriving(sent)
                await processor.process(Attempt(arriving, self.now()))
                await self.project()
                if self.today % 30 == 0 or self.today == DAYS - 1:
                    missed = await self.missed()
                    assert missed == self.model.missed(), on(self.today)
        dead = await rows(self.store, "SELECT code FROM dead_letters")
        assert dead == []

    def _arriving(self, sent: list[SentMessage]) -> list[Envelope]:
        """Return the messages that arrive today. A file that is held back arrives later."""
        file, filed, others = self._envelopes(sent)
        told = [one for one in sent if one not in filed]
        delay = self.story.held_back.get(self.today, 0)
        if file is not None:
            self._held[self.today + delay].append((file, self.today, filed))
        files = self._held.pop(self.today, [])
        for one in told:
            self._to_model(one, self.today)
        for _, made_on, held in files:
            for one in held:
                self._to_model(one, made_on)
        return [*(envelope for envelope, *_ in files), *others]

    async def project(self) -> None:
        async with asyncio.timeout(60):
            while not await self.projection.is_done():
                await self.projection.run_once()

    async def told(self) -> dict[str, tuple[int, int]]:
        """Return who gets a digest this morning, with the number of reviews due and overdue."""

        async def unit(tx: Transaction) -> list[Any]:
            now = self._programme.policy.day_begins(on(self.today))
            context = Context(tx=tx, programme=self._programme, now=now)
            return [one async for page in run_in_pages(review_due, context) for one in page]

        staged = await self.store.read(unit)
        assert len({one.destination for one in staged}) == len(staged)
        return {
            one.destination.split("@")[0].upper(): (one.facts["due_count"], one.facts["overdue_count"])
            for one in staged
        }

    async def missed(self) -> Counter[str]:
        """Return the number of missed reviews by prescriber."""
        counts = await self.store.read(lambda tx: treatments.missed_by_prescriber(tx, from_on=on(-30), to_on=on(DAYS)))
        found = {prescriber: number for prescriber, number, _ in counts}
        everybody = [f"D{number}" for number in range(self.story.prescribers)]
        names = {"-".join(filter(None, number_of(name))): name for name in everybody}
        return Counter({names[number]: count for number, count in found.items()})

    async def tables(self) -> dict[str, list[tuple[Any, ...]]]:
        """Return every row of the projection."""
        return {
            table: await rows(self.store, f"SELECT * FROM {table} ORDER BY {order}") for table, order in TABLES.items()
        }

    async def rebuild(self) -> dict[str, list[tuple[Any, ...]]]:
        """Return the rows after a rebuild from the records alone."""
        for table in TABLES:
            await change(self.store, f"DELETE FROM {table}")
        await self.projection.begin_again()
        # The whole year is still new to the search for duplicates, which would get most steps before the rebuild has ended.
        with patch.object(self.projection, "_compares_at", math.inf):
            await self.project()
        return await self.tables()

    async def _settle_in(self) -> None:
        for number in range(self.story.prescribers):
            dea, suffix = number_of(f"D{number}")
            if suffix:
                await open_account(self.store, f"D{number}", RESIDENT, institution=dea, suffix=suffix)
            else:
                await open_account(self.store, f"D{number}", dea=dea)
            await open_account(self.store, f"L{number}", DELEGATE)
            await link(self.store, f"L{number}", f"D{number}")
        scheduled = [drug(ndc, schedule, "") for schedule, ndc in DRUGS.items() if schedule != "other"]
        await self.store.write(lambda tx: put_drugs(tx, scheduled, now=self.now()))

    def _to_model(self, sent: SentMessage, said_on: int) -> None:
        """Tell the model. An older message about a record changes nothing (rule 49)."""
        fill = sent.fill
        if sent.what in ("new", "revise", "void"):
            if self.model.said_on.get(fill.number, said_on) > said_on:
                self.overtaken += 1
                return
            self.model.said_on[fill.number] = said_on
        match sent.what:
            case "new":
                self.model.records.setdefault(fill.number, fill)
            case "revise":
                self.model.records[fill.number] = fill
            case "void":
                self.model.records.pop(fill.number, None)
            case "delegated" if number_of(fill.prescriber)[0] == HOSPITAL:
                pass  # A resident may not have delegates, so the review is rejected.
            case "review" | "delegated":
                self.model.reviews[fill.patient, fill.prescriber].append(sent.day)
            case "merged" | "rejoined":
                self.model.patients.merge(fill.patient, sent.other)
            case "split" | "told_apart":
                self.model.patients.split_off(fill.patient, sent.other)

    def _envelopes(self, sent: list[SentMessage]) -> tuple[Envelope | None, list[SentMessage], list[Envelope]]:
        """Return a file with new records, its records, and the day's other messages in order."""
        numbers = Counter(one.fill.number for one in sent if one.what in ("new", "revise", "void"))
        filed = [
            one
            for one in sent
            if one.what == "new"
            and numbers[one.fill.number] == 1
            and one.fill.number % 2 == 0
            and one.fill.of == "person"
        ]
        file = None
        if filed:
            body = write_transaction(
                "4.2B", f"T{self.today}", self.now(), [(PHARMACY, [dispensing_of(one.fill) for one in filed])]
            )
            file = self._envelope("dispensation.file_submitted", body, ASAP)
        envelopes = []
        for one in sent:
            if one in filed:
                continue
            kind, told = self._message(one)
            envelopes.append(self._envelope(kind, json.dumps(told).encode(), "application/json"))
        return file, filed, envelopes

    def _message(self, sent: SentMessage) -> tuple[str, dict[str, Any]]:
        by = {"administrator": "a@example.org", "reason": "As the papers say."}
        patient = {"patient_id": id_of(sent.fill.patient)} | by
        match sent.what:
            case "merged":
                return "patient.merged", patient | {"same_as": [id_of(sent.other)]}
            case "split":
                return "patient.split", patient | {"split_off": id_of(sent.other)}
            case "told_apart" | "rejoined":
                return f"patient.{sent.what}", patient
            case "new" | "revise" | "void":
                return "dispensation.record_submitted", record_of(sent)
            case _:
                return "review.recorded", self._review(sent)

    def _envelope(self, kind: str, body: bytes, content_type: str) -> Envelope:
        self._sent += 1
        return Envelope(f"m{self._sent}", kind, "portal", body, content_type=content_type)

    def _review(self, sent: SentMessage) -> dict[str, Any]:
        number = int(sent.fill.prescriber[1:])
        delegate = (number + (sent.what == "unlinked")) % self.story.prescribers
        reviewer = sent.fill.prescriber if sent.what == "review" else f"L{delegate}"
        made = datetime.combine(on(sent.day), time(16), UTC)
        return {
            "reviewer": reviewer,
            "on_behalf_of": sent.fill.prescriber,
            "patient": {"facts": facts_of(sent.fill.patient)},
            "reviewed_at": made.isoformat(),
        }
