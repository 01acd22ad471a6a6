"""A state's import gives the same tables in any order of the work, and holds up no new fill. All people are made up."""

from collections import Counter
from contextlib import asynccontextmanager, nullcontext, suppress
from dataclasses import dataclass, field, replace
from datetime import timedelta
from functools import partial

import pytest

from bench.extracts import OldSystem, describe_fill, describe_review
from bench.load import dea_number
from frontends.cli.importing import commands, run
from frontends.data_import import fills as fill_reader
from handlers.operations.projection_status import read_projection_status
from handlers.patients import keys
from handlers.reviews.index_check import check_index
from messages.message import GROUPS
from store.operations import overview
from store.reviews.remaining_work import RemainingWork
from store.reviews.treatments import Treatment, request_recount
from tests.helpers import records
from tests.helpers.databases import Fault, FaultyStore, ProcessEnded, change
from tests.helpers.fill_imports import FIRST, LAST, LATER, Operator
from tests.portal.in_process import DirectPublisher, portal_in
from workers.projection import _stale_patients
from workers.projection import projection as scheduling
from workers.projection.projection import TreatmentsProjection
from workers.settings import load_settings

pytestmark = pytest.mark.long

TODAY = records.NOW.date()
OLD_SYSTEM = OldSystem(
    fills=300,
    ndcs=(records.OPIOID, records.BENZODIAZEPINE),
    last_on=TODAY - timedelta(days=15),
    prescribers=4,
    pharmacies=2,
    seed=3,
)
VISITS = OLD_SYSTEM.list_visits()
WITH_ALERTS = {"alert_daily_mme": 90, "alert_opioid_with_benzodiazepine": True}
DERIVED = (
    f"SELECT {', '.join(Treatment._fields)} FROM treatments",
    "SELECT * FROM missed_reviews",
    "SELECT patient_key, prescription_number, days_supply FROM patient_records",
    "SELECT patient_id, rule, raised_on, prescriber FROM clinical_alerts",
    "SELECT patient_key, patient_id FROM patient_aliases",
)


@dataclass
class CountingStore(FaultyStore):
    """Counts how often each statement runs. A bulk insert counts once."""

    statements: Counter = field(default_factory=Counter)

    async def read(self, unit):
        return await super().read(lambda tx: unit(CountingTransaction(tx, self.statements)))

    async def write(self, unit):
        return await super().write(lambda tx: unit(CountingTransaction(tx, self.statements)))


class CountingTransaction:
    def __init__(self, tx, statements):
        self.__dict__.update(_tx=tx, _statements=statements)

    def __getattr__(self, name):
        return partial(self._count, name) if name in ("row", "rows", "run", "insert_all") else getattr(self._tx, name)

    def __setattr__(self, name, value):
        setattr(self._tx, name, value)

    async def _count(self, method, statement, /, *arguments, **values):
        self._statements[statement] += 1
        return await getattr(self._tx, method)(statement, *arguments, **values)


class Site(Operator):
    def start_projection(self, store=None):
        return TreatmentsProjection(store or self.portal.store, self.portal.processor.programme, self.portal.clock, "a")

    async def settle(self, store=None):
        projection = self.start_projection(store)
        while await projection.run_once() or not await projection.is_done():
            pass

    async def import_history(self, visits=VISITS, reviewed=VISITS, **flags):
        code, *_ = await self.imports(list(map(describe_fill, visits)), **{"extracted_at": FIRST} | flags)
        assert code == 0
        if reviewed:
            assert await self.imports_table("reviews", *map(describe_review, reviewed)) == ([], [])

    async def dispense(self, *fills):
        await records.bring(self.portal.store, *fills)

    async def read_derived(self):
        await self.settle()
        assert (await self.portal.store.read(check_index)).problem_count == 0
        return [await self.rows(query) for query in DERIVED]

    async def read_status(self):
        policy = self.portal.processor.programme.policy
        return await self.portal.store.read(partial(read_projection_status, policy=policy, limit=1000))


@pytest.fixture
def open_site(tmp_path_factory, monkeypatch, capsys):
    """Sites have one secret, so that their tables can be compared. Each step of the projection does little."""
    monkeypatch.setattr(commands, "load_site_settings", load_settings)
    monkeypatch.setattr(run, "require_broker_url", lambda _: "")
    monkeypatch.setattr(fill_reader, "_BATCH_ROWS", 30)
    monkeypatch.setattr(scheduling, "_IMPORT_BATCHES_AT_ONCE", 1)
    monkeypatch.setattr(_stale_patients, "_IMPORTED_PATIENTS_AT_ONCE", 5)

    @asynccontextmanager
    async def open_site(store_url=None, alerts=WITH_ALERTS):
        folder = tmp_path_factory.mktemp("site")
        rights = {"publishers": {"test": ("*", "import.*")}, "speaks_for": {"test": GROUPS}}
        async with portal_in(folder, store_url, programme={"merge_same_patients": True} | alerts, **rights) as portal:
            keys.use_secret("00" * 32)
            site = Site(portal, folder, capsys)
            monkeypatch.setattr(run, "Publisher", lambda *_, **__: nullcontext(site.publisher))
            await records.know_drugs(portal.store)
            await site.imports_table("dispensers", *OLD_SYSTEM.list_dispensers("portal"))
            await site.imports_table("accounts", *OLD_SYSTEM.list_accounts())
            await site.settle()
            yield site

    return open_site


def as_record(visit, **changed):
    """Return an imported fill as its pharmacy would send it."""
    row = describe_fill(visit)
    patient = {
        name.removeprefix("patient."): text for name, text in row.items() if name.startswith("patient.") and text
    }
    fields = {
        "filled_on": visit.filled_on, "patient": patient, "dispenser": {"dea": dea_number(visit.pharmacy)},
        "prescriber": {"dea": row["prescriber.dea"], "last_name": "Birch", "first_name": "Kim"},
        "product_id": visit.ndc, "quantity": row["quantity"], "days_supply": visit.days_supply,
    }  # fmt: skip
    return records.record(row["prescription_number"], **fields | changed)


def add_course(patient, *, months=6):
    """Return monthly benzodiazepine fills, of which the last still runs today."""
    model = VISITS[0]._replace(patient=patient, ndc=records.BENZODIAZEPINE, quantity=30, days_supply=30)
    return [model._replace(number=no, filled_on=OLD_SYSTEM.last_on - timedelta(days=30 * no)) for no in range(months)]


KIM = VISITS[0].patient._replace(last_name="QUILLFEATHER", first_name="KIM", born_on="1961-04-09", gender="F")
KIMS_COURSE = add_course(KIM)
KIMS_KEY_QUERY = "(SELECT patient_key FROM patient_identities WHERE last_name = 'QUILLFEATHER')"
NEW_OPIOID = KIMS_COURSE[0]._replace(number=99, filled_on=TODAY - timedelta(days=1), ndc=records.OPIOID)


@pytest.mark.parametrize(
    ("alerts", "steps_before"), [(WITH_ALERTS, 0), (WITH_ALERTS, 6), (WITH_ALERTS, 13), ({}, 0), ({}, 6)]
)
async def test_a_new_fill_is_computed_in_one_step_with_its_whole_history(open_site, store_url, alerts, steps_before):
    async with open_site(store_url, alerts) as site:
        history = sorted([*VISITS, *KIMS_COURSE])
        await site.import_history(history, history)
        for _ in range(steps_before):
            await site.start_projection().run_once()
        await site.dispense(as_record(NEW_OPIOID))
        await site.start_projection().run_once()

        own_rows = f"SELECT * FROM treatments WHERE patient_id IN {KIMS_KEY_QUERY}"
        courses, early_alerts = await site.rows(own_rows), await site.rows(DERIVED[3])
        work = (await site.read_status()).new_work
        assert work.messages_to_index or work.patients_to_compute
        assert await site.rows(own_rows.replace("*", "records, reviewed_on")) == [(7, str(OLD_SYSTEM.last_on))]
        assert len(early_alerts) == bool(alerts)

        *_, final_alerts, _ = await site.read_derived()
        assert (await site.rows(own_rows), final_alerts) == (courses, early_alerts)


@pytest.mark.parametrize("steps_before", [0, 1])
async def test_the_history_under_a_merged_spelling_comes_along(open_site, store_url, steps_before, monkeypatch):
    kim = KIM._replace(phone="8605550142", middle_name="ROSE")
    misspelled = kim._replace(last_name="QUILLFEATHERR")
    old_fills = [visit._replace(number=50 + no) for no, visit in enumerate(add_course(kim, months=30)[-2:])]
    old_fills[0] = old_fills[0]._replace(patient=misspelled)
    async with open_site(store_url) as site:
        await site.import_history(old_fills, ())
        *_, merges = await site.read_derived()
        assert len(merges) == 1
        await site.import_history(add_course(misspelled), (), extracted_at=LAST)
        with monkeypatch.context() as paused:
            paused.setattr(_stale_patients, "_IMPORTED_PATIENTS_AT_ONCE", 0)
            for _ in range(steps_before):
                await site.start_projection().run_once()
            await site.import_history(VISITS[: 90 * (1 - steps_before)] or VISITS[:1], (), extracted_at=LAST)
            await site.dispense(as_record(NEW_OPIOID._replace(patient=kim)))
            await site.start_projection().run_once()
        assert await site.rows(f"SELECT records FROM treatments WHERE ends_on >= '{TODAY}'") == [(7,)]
        assert len(await site.rows(DERIVED[3])) == 1


def list_pharmacy_changes():
    """Return new fills, and a revision and a void each of a recent and of an old imported fill."""
    new = [visit._replace(number=no, filled_on=TODAY, quantity=240) for no, visit in enumerate(VISITS[-40::4])]
    revised = [as_record(visit, status="revise", days_supply=11) for visit in (VISITS[-2], VISITS[20])]
    return [*map(as_record, new), *revised, *(as_record(visit, status="void") for visit in (VISITS[-3], VISITS[21]))]


async def test_the_guides_order_ends_like_a_clean_import_and_undoes_nothing(open_site, store_url):
    final = [visit._replace(days_supply=9) if no % 40 == 5 else visit for no, visit in enumerate(VISITS)]
    short_from_on = OLD_SYSTEM.last_on - timedelta(days=90)
    voided = [visit._replace(number=900 + no) for no, visit in enumerate((VISITS[10], VISITS[-8]))]
    async with open_site() as site:
        await site.import_history(final, extracted_at=LATER)
        await site.settle()
        await site.dispense(*list_pharmacy_changes())
        expected = await site.read_derived()
        expected_fills = await site.active("prescription_number, days_supply")
    assert expected[3]

    async with open_site(store_url) as site:
        await site.import_history([*VISITS[:-5], *voided], VISITS[:-5])
        await site.settle()
        short = [visit for visit in final if visit.filled_on >= short_from_on]
        period = f"{short_from_on}..{OLD_SYSTEM.last_on}"
        await site.import_history(short, VISITS[-9:], extracted_at=LAST, complete_for=period, confirm_withdrawal=1)
        await site.dispense(*list_pharmacy_changes())
        await site.start_projection().run_once()
        await site.import_history(final, (), extracted_at=LATER, complete_for=f"2000-01-01..{OLD_SYSTEM.last_on}")
        assert site.told["snapshot"]["withdrawn"] == 1
        assert await site.read_derived() == expected
        assert await site.active("prescription_number, days_supply") == expected_fills


@pytest.mark.parametrize("alerts", [WITH_ALERTS, {}])
async def test_a_projection_that_dies_again_and_again_ends_with_the_same_tables(open_site, alerts):
    async with open_site(alerts=alerts) as site:
        await site.import_history()
        await site.settle()
        await site.dispense(*list_pharmacy_changes())
        expected = await site.read_derived()

    async with open_site(alerts=alerts) as site:
        await site.import_history()
        await site.dispense(*list_pharmacy_changes())
        for writes in range(1, 25):
            dying = FaultyStore(site.portal.store, [*[None] * writes, Fault(ProcessEnded(), committed=writes % 2 == 0)])
            with pytest.raises(ProcessEnded) if writes < 10 else suppress(ProcessEnded):
                await site.settle(dying)
        assert await site.read_derived() == expected


async def test_the_cost_of_an_import_in_statements(open_site, store_url, monkeypatch):
    monkeypatch.setattr(fill_reader, "_BATCH_ROWS", 300)
    monkeypatch.setattr(_stale_patients, "_IMPORTED_PATIENTS_AT_ONCE", 300)
    async with open_site(store_url) as site:
        store = CountingStore(site.portal.store)
        site.publisher = DirectPublisher("test", replace(site.portal.processor, store=store), site.portal.counted)
        await site.import_history()
        assert store.statements["reviews.insert"] == 1
        assert store.statements.total() < len(VISITS) / 3

        store.statements.clear()
        await site.settle(store)
        assert store.statements["treatments.put_course"]
        assert not store.statements["supplies.originals"]  # No alert was computed.
        assert store.statements["identities.sounding_alike"] == 1
        assert store.statements.total() < 3 * len(VISITS)
        assert await site.rows("SELECT count(*) FROM reviews") == [(len(set(map(str, map(describe_review, VISITS)))),)]


@pytest.mark.parametrize("damage", ["UPDATE reviews SET reviewer_id = 'OTHER'", "DELETE FROM reviews"])
async def test_the_integrity_check_notices_a_damaged_imported_review(open_site, store_url, damage):
    async with open_site(store_url) as site:
        store, audit_keys = site.portal.store, site.portal.processor.programme.audit_keys

        async def count_damaged_rows():
            result = await store.read(lambda tx: overview.reconcile(tx, audit_keys))
            return sum(violation.count for violation in result.offences if violation.rule == "row_missing")

        await site.import_history(KIMS_COURSE, KIMS_COURSE)
        assert await count_damaged_rows() == 0
        await change(store, f"{damage} WHERE no = (SELECT min(no) FROM reviews)")
        assert await count_damaged_rows() == 1


async def test_reviews_without_a_sex_count_for_the_only_sex_with_fills(open_site, store_url):
    brother = KIMS_COURSE[0]._replace(number=70, patient=KIM._replace(gender="M"))
    visits = [VISITS[0], KIMS_COURSE[0], brother]
    without_fills = VISITS[0]._replace(patient=KIM._replace(last_name="NOBODY"))
    reviewed = [visit._replace(patient=visit.patient._replace(gender="U")) for visit in (*visits, without_fills)]
    async with open_site(store_url) as site:
        await site.import_history(visits, reviewed)
        assert site.counts == {"stored": 3, "repeated": 1}
        await site.settle()
        assert await site.rows("SELECT began_on FROM treatments WHERE reviewed_on IS NOT NULL") == [
            (str(VISITS[0].filled_on),)
        ]


async def test_the_status_counts_each_stage_until_everything_is_processed(open_site, store_url):
    async with open_site(store_url) as site:
        await site.import_history()
        assert (await site.read_status()).new_work == RemainingWork(11, 0, 0, 10, 0)
        projection, sentences = site.start_projection(), []
        while not sentences or await projection.run_once():
            sentences += (await site.read_status()).describe()
            if sentences[-1].startswith("All "):
                break
        tables = [await site.rows(query) for query in DERIVED]
        assert sentences[-1] == "All stored records and reviews have been processed."
        assert tables == await site.read_derived()
        for task in ("to index by patient", "patients to compute", "names to compare", "to check for a merge"):
            assert task in " ".join(sentences)

        await site.portal.store.write(request_recount)
        assert (await site.read_status()).describe()[0].startswith("Catching up")
