"""A review stays with its prescriber and its patient when their identifiers change.

Kim, a resident, reviews Robin and prescribes under the hospital's DEA number. Kim then gets her own number, and Robin
a new last name. The review still counts, the reminders come on time, and the report shows one prescriber. Only a
prescription for Jules, whom Kim never searched for, is listed as a missed review (rules 21, 51, 54, 55).
"""

from datetime import UTC, date, datetime, timedelta
from pathlib import Path

from messages.account import AccountChangeDecided, AccountDeaNumberRequested
from messages.history import HistoryRequested
from messages.history_report import HistoryAnswer
from tests.clinical import products
from tests.helpers.asap_writer import Dispensing
from tests.helpers.idle import run_until_idle
from tests.helpers.people import RESIDENT
from tests.stories.conftest import Settle
from tests.stories.patient_reports import opens, robin
from tests.stories.people import ADMINISTRATOR, HOSPITAL, Person, joins
from tests.stories.prescriptions import BEGAN_ON, JULES, ROBIN, fill, reports
from tests.stories.system import RunningSystem

KIM = Person("Kim", "Resident", RESIDENT, dea="AS1234563", optional_fields=("institution_dea_suffix", "npi"))
AT_HOSPITAL = {"PRE02": HOSPITAL["institution_dea_number"], "PRE03": HOSPITAL["institution_dea_suffix"]}
FDA_FILES = [Path(products.__file__).with_name("fda") / name for name in ("product.txt", "package.txt")]
OLD_NAME, NEW_NAME = "QUILLFEATHER", "NEWMAN"


def day(number: int) -> date:
    return BEGAN_ON + timedelta(days=number)


async def test_a_review_outlasts_a_new_name_and_a_new_dea_number(settle_on_postgres: Settle) -> None:
    system = await settle_on_postgres(datetime(2026, 3, 2, 14, 30, tzinfo=UTC), PMP_PROGRAMME__PASSWORD_DAYS="365")
    code, output = await system.site.pmp("drugs", "load", *map(str, FDA_FILES))
    assert code == 0, output
    await joins(system, KIM)
    await searches(system, OLD_NAME)
    await dispenses(system, ROBIN, on=0, **AT_HOSPITAL)
    await dispenses(system, JULES, on=0, **AT_HOSPITAL)

    await system.day_comes(day(20))
    change = {"account_id": KIM.name, "change_id": "C-1"}
    await system.portal.does(AccountDeaNumberRequested, dea_number=KIM.dea, **change)
    await system.portal.does(AccountChangeDecided, administrator=ADMINISTRATOR, decision="approve", **change)
    await dispenses(system, ROBIN, on=28, DSP06="1", PAT07=NEW_NAME, **AT_HOSPITAL)
    assert await list_missed_reviews(system) == [(KIM.name, "1 prescription (most recent: March 2, 2026)")]

    for refill in (2, 3):
        await dispenses(system, ROBIN, on=28 * refill, DSP06=str(refill), PAT07=NEW_NAME, **AT_HOSPITAL)
    await system.reads(KIM.email)
    await system.day_comes(day(90))
    await system.reads_one(KIM.email, "1 PMP review due today")
    (due,) = await system.portal.reads("reviews_due", reader=KIM.name)
    assert (due.patient.first_name, due.patient.last_name) == (ROBIN, NEW_NAME)

    await system.day_comes(day(107))
    await searches(system, NEW_NAME)
    await dispenses(system, ROBIN, on=107, DSP02="ROBIN1", DSP03=f"{day(107):%Y%m%d}", PAT07=NEW_NAME, PRE02=KIM.dea)
    report = (await searches(system, NEW_NAME)).report
    assert (len(report.fills), report.summary.prescribers) == (4, 1)
    assert "similar_persons" in [caution.code for caution in report.cautions]  # One fill is under the former name.
    assert await list_missed_reviews(system) == []
    assert await system.portal.reads("reviews_due", reader=KIM.name) == ()
    await system.is_in_order()


async def dispenses(system: RunningSystem, patient: str, *, on: int, **fields: str) -> None:
    """Report a fill of alprazolam. Unless the fields say otherwise, it belongs to the first day's prescription."""
    await system.day_comes(day(on))
    first_fill = fill(patient, 0)
    usual = {"DSP04": "3", "DSP05": f"{day(on):%Y%m%d}", "DSP08": products.ALPRAZOLAM_HALF}
    prescriber = {"PRE05": KIM.last_name, "PRE06": KIM.name}
    await reports(system, f"{patient}-{on}", Dispensing(first_fill.values | usual | prescriber | fields))
    await run_until_idle(system.projection)  # This also searches for duplicate patients.


async def searches(system: RunningSystem, last_name: str) -> HistoryAnswer:
    request_id = f"P-{system.site.counted.number('SELECT count(*) FROM history_requests')}"
    fields = {"requester": KIM.name, "is_current_patient": True, "patient": robin(last_name)}
    return await opens(system, HistoryRequested, message_id=request_id, request_id=request_id, **fields)


async def list_missed_reviews(system: RunningSystem) -> list[tuple[str, str]]:
    sections = await system.portal.reads("today", administrator=ADMINISTRATOR, only="reviews-missed")
    return [(row.reference, row.text) for section in sections for row in section.rows]
