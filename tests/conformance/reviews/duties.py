"""Tell a story of one prescriber's fills and searches day by day, and read the resulting review duties."""

from datetime import date, timedelta

from messages.answer_sealing import make_key, open_sealed, public_part
from messages.list import ListPage, ListRequested
from tests.helpers.databases import rows
from tests.helpers.histories import SearchOffice
from tests.helpers.idle import run_until_idle
from tests.helpers.people import open_account
from tests.helpers.records import BENZODIAZEPINE, NOW, bring, know_drugs, record
from workers.projection.projection import TreatmentsProjection

DAY = timedelta(days=1)
START = NOW - 100 * DAY
DEA = "AS1234563"
ROBIN = ("Robin", "Example", "1980-01-01")
ANN = {"middle_name": "ANN"}
BETH = {"middle_name": "BETH", "address": "77 HARBOR RD", "zip": "06360"}
COLLEAGUE = {"dea": "BT1234563", "last_name": "OTHER", "first_name": "BO"}


def on(day):
    return (START + day * DAY).date()


class Story(SearchOffice):
    """Days are counted from ``START``. The projection catches up after each step."""

    @classmethod
    async def begin(cls, store):
        await know_drugs(store)
        await open_account(store, "SAM", last_name="Prescriber", dea=DEA)
        return cls(store, now=START)

    async def settle(self):
        await run_until_idle(TreatmentsProjection(self.store, self.programme, lambda: self.now, "one"))

    async def fill(self, day, patient=(), *, number="", reported=None, **fields):
        """Report a fill of 30 days, and return its record."""
        self.now = START + (day if reported is None else reported) * DAY
        number = number or f"{await self.count('dispensations') + 1}"
        body = record(number, filled_on=on(day), patient=dict(patient), product_id=BENZODIAZEPINE, **fields)
        await bring(self.store, body, now=self.now)
        await self.settle()
        return body

    async def void(self, body):
        await bring(self.store, body | {"status": "void"}, now=self.now)
        await self.settle()

    async def review(self, day, middle_name="", *, name=ROBIN, requester="SAM"):
        """Search, and choose the person with this middle name if the search asks."""
        self.now = START + day * DAY
        answer = await self.ask(requester, *name)
        if answer.outcome == "choose":
            number = next(person.no for person in answer.persons if (person.middle_name or "") == middle_name)
            answer = await self.choose(requester, answer, number)
        await self.settle()
        return answer

    async def list_missed(self, prescriber=DEA):
        return await self._list_days(f"SELECT written_on FROM missed_reviews WHERE prescriber = '{prescriber}'")

    async def list_due(self):
        return await self._list_days(f"SELECT due_on FROM treatments WHERE due_on IS NOT NULL AND prescriber = '{DEA}'")

    async def read_due_rows(self, day):
        self.now = START + day * DAY
        key = make_key()
        message = ListRequested(list="reviews_due", reader="SAM", state="open", answer_key=public_part(key))
        page = ListPage.model_validate_json(open_sealed((await self.send(message)).result["sealed"], key))
        assert page.total == len({row.patient.patient_id for row in page.items})
        return page.items

    async def _list_days(self, query):
        return sorted((date.fromisoformat(day) - on(0)).days for (day,) in await rows(self.store, query))
