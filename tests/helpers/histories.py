"""Users who ask for patients' histories, on a store of either engine. They open the answers with their own keys."""

from dataclasses import dataclass, replace
from datetime import date, datetime, timedelta
from typing import Any

from handlers.context import ProgramSettings
from handlers.outcomes import Done, Refuse
from messages.answer_sealing import make_key, open_sealed, public_part
from messages.codec import encode
from messages.envelope import Envelope
from messages.history import AnswerKey, Criteria, HistoryPersonChosen, HistoryRequested
from messages.history_report import HistoryAnswer
from messages.message import Message
from store.contract import Store
from tests.helpers.production_path import handle_message
from tests.helpers.records import NOW, PROGRAMME, bring, record
from tests.helpers.seeds import SerialNumbers
from workers.projection.projection import TreatmentsProjection

_NUMBERS = SerialNumbers()
OFFICE = replace(PROGRAMME, report_keys={"r1": bytes(32)})


def a_key() -> AnswerKey:
    """Return the public part of a new key."""
    return AnswerKey.model_validate(public_part(make_key()))


@dataclass
class SearchOffice:
    """The programme's office: a store, its settings and a clock that the test moves."""

    store: Store
    programme: ProgramSettings = OFFICE
    now: datetime = NOW

    async def send(self, message: Message, **properties: Any) -> Done | Refuse:
        """Handle a message in one transaction, as the main path does."""
        body, content_type = encode(message)
        properties = {"message_id": f"h{next(_NUMBERS)}", "sender": "portal", "reply_to": "answers"} | properties
        envelope = Envelope(kind=message.kind, body=body, content_type=content_type, **properties)
        outcome, _ = await handle_message(self.store, self.programme, envelope, self.now)
        assert isinstance(outcome, Done | Refuse)
        return outcome

    async def open(
        self, kind: type[Message], *, envelope: dict[str, Any] | None = None, **fields: Any
    ) -> HistoryAnswer:
        """Send a message with a new key, and return the opened answer. The test fails if the message is refused."""
        key = make_key()
        fields["answer_key"] = AnswerKey.model_validate(public_part(key))
        outcome = await self.send(kind.model_validate(fields), **envelope or {})
        assert isinstance(outcome, Done), outcome
        assert outcome.result is not None
        return HistoryAnswer.model_validate_json(open_sealed(str(outcome.result["sealed"]), key))

    async def ask(self, requester: str, first_name: str, last_name: str, born_on: str, **fields: Any) -> HistoryAnswer:
        """Ask for a patient."""
        return await self.open(HistoryRequested, **_request(requester, first_name, last_name, born_on, fields))

    async def refused(self, requester: str, first_name: str, last_name: str, born_on: str, **fields: Any) -> Refuse:
        """Ask for a patient, and return the refusal."""
        envelope = fields.pop("envelope", {})
        request = _request(requester, first_name, last_name, born_on, fields)
        request.setdefault("answer_key", a_key())
        outcome = await self.send(HistoryRequested(**request), **envelope)
        assert isinstance(outcome, Refuse), outcome
        return outcome

    async def defer(self, requester: str, first_name: str, last_name: str, born_on: str, **fields: Any) -> None:
        """Ask as an investigator. The answer says that an administrator must decide."""
        request = _request(requester, first_name, last_name, born_on, fields) | {"answer_key": a_key()}
        outcome = await self.send(HistoryRequested(**request))
        assert outcome == Done({"request_id": request["request_id"], "outcome": "deferred"})

    async def choose(self, requester: str, answer: HistoryAnswer, *persons: int) -> HistoryAnswer:
        """Choose persons from a list."""
        return await self.open(HistoryPersonChosen, requester=requester, request_id=answer.request_id, persons=persons)

    async def fills(self, first_name: str, last_name: str, born_on: str, number: int = 1, **fields: Any) -> None:
        """Store fills of a patient, one each month, the newest a few days ago."""
        patient = {"first_name": first_name.upper(), "last_name": last_name.upper(), "date_of_birth": born_on}
        patient |= fields.pop("patient", {})
        newest = fields.pop("filled_on", self.now.date() - timedelta(days=5))
        for position in range(number):
            day: date = newest - timedelta(days=30 * position)
            await bring(self.store, record(f"F{next(_NUMBERS)}", filled_on=day, patient=dict(patient), **fields))

    async def read_all(self) -> None:
        """Let the projection read everything."""
        projection = TreatmentsProjection(self.store, self.programme, lambda: self.now, "one")
        while not await projection.is_done():
            await projection.run_once()

    async def count(self, table: str) -> int:
        """Return the number of rows in a table."""
        row = await self.store.read(lambda tx: tx.row(f"count.{table}"))
        assert row is not None
        return int(row["number"])


Office = SearchOffice
"""Only for the benchmarks, which also import this module from earlier releases, where the class has this name."""


def _request(requester: str, first_name: str, last_name: str, born_on: str, fields: dict[str, Any]) -> dict[str, Any]:
    facts = {name: fields.pop(name) for name in ("zip", "gender", "middle_name") if name in fields}
    patient = Criteria(first_name=first_name, last_name=last_name, date_of_birth=date.fromisoformat(born_on), **facts)
    given = {"requester": requester, "request_id": f"P-{next(_NUMBERS)}", "is_current_patient": True}
    return given | {"patient": patient} | fields
