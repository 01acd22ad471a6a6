"""Some events change nothing that users see."""

from collections.abc import Awaitable, Callable, Collection
from typing import Any

from tests.promises import exceptions
from tests.promises.cast import PRESCRIBERS, STRANGER
from tests.promises.checks import Breaches
from tests.promises.checks.pharmacies import list_missing_days
from tests.promises.sight import Sight
from tests.promises.steps import accounts, fills, patients, site
from tests.promises.world import World


def a_rebuild_changes_nothing(world: World, sight: Sight) -> Breaches:
    return _compare(world, sight, world.rebuild)


def a_reinstated_account_is_as_before(world: World, sight: Sight) -> Breaches:
    async def close_and_reinstate() -> None:
        for prescriber in world.diary.active_accounts:
            await accounts.close_account(world, prescriber=prescriber)
            await world.project()
            await accounts.reinstate(world, prescriber=prescriber)

    return _compare(world, sight, close_and_reinstate)


def a_stranger_changes_nothing(world: World, sight: Sight) -> Breaches:
    """Neither do files that are sent again. The stranger's fills report today, so the missing days may change."""

    async def treat_stranger() -> None:
        for no, (prescriber, account) in enumerate(world.diary.active_accounts.items(), start=900):
            has_one_name = account.last_name == PRESCRIBERS[prescriber]
            if has_one_name and not exceptions.has_other_prescriber_name(world.diary, prescriber):
                await patients.search(world, patient=STRANGER, clinician=prescriber)
                form = {"drug": "pregabalin", "days": 7, "prescriber_number": "DEA"}
                await fills.fill(world, no=no, patient=STRANGER, prescriber=prescriber, **form)
                await world.project()
        for no in world.diary.files:
            await fills.resend(world, no=no)

    return _compare(world, sight, treat_stranger, ignored=["missing days"])


async def a_fill_that_is_voided_and_resent_is_as_before(world: World, sight: Sight) -> Breaches:
    """A new exemption reaches the stored records only with the next nightly job (rule 43), so that runs first."""

    async def void_and_resend() -> None:
        diary = world.diary
        if not diary.active_records or exceptions.may_have_lost_its_past(diary.records.values()):
            return
        record = diary.active_records[0]
        if world.programme.policy.merge_same_patients and exceptions.may_be_merged_otherwise(diary, record):
            return
        await fills.void(world, no=record.no)
        await world.project()
        await fills.submit(world, (fills.NEW, record))
        diary.records[record.no] = record

    with world.fork():
        if any(pharmacy.excuses for pharmacy in world.diary.pharmacies.values()):
            await site.wait(world)
            sight = Sight(world)
        breaches = [one async for one in _compare(world, sight, void_and_resend, ignored=exceptions.AFTER_A_VOID)]
    for breach in breaches:
        yield breach


async def an_undone_merge_is_like_a_declined_one(world: World, sight: Sight) -> Breaches:
    """Rule 119. But either decision can make a viewed alert news, because it changes whose fills count (rule 29)."""
    viewed_before = set(await _list_viewed_alerts(sight))
    with world.fork():
        world.change_policy(**exceptions.AFTER_AN_UNDO)
        decision = await patients.decide(world, how="decline")
        if decision is None or decision.proposal.kind != "merge":
            return
        await world.project()
        declined = await _summarize(world, Sight(world))
    with world.fork():
        world.change_policy(**exceptions.AFTER_AN_UNDO)
        decision = await patients.decide(world, how="accept")
        await world.project()
        unread = set(declined["viewed alerts"]) - set(await _list_viewed_alerts(Sight(world)))
        unread |= viewed_before - set(declined["viewed alerts"])
        await world.tell("patient.merge_undone", proposal=decision.result["proposal"], **accounts.DECISION)
        await world.project()
        undone = await _summarize(world, Sight(world))
    # An alert that is news again can have another day, which is its last word.
    unread_series = tuple(alert.rpartition(" ")[0] for alert in unread)
    for summary in (declined, undone):
        summary["viewed alerts"] = [alert for alert in summary["viewed alerts"] if not alert.startswith(unread_series)]
    for breach in _find_first_change(declined, undone):
        yield breach


async def _compare(
    world: World, sight: Sight, act: Callable[[], Awaitable[None]], ignored: Collection[str] = ()
) -> Breaches:
    before = await _summarize(world, sight)
    with world.fork():
        await act()
        await world.project()
        after = await _summarize(world, Sight(world))
    for breach in _find_first_change(before, after, ignored):
        yield breach


def _find_first_change(
    before: dict[str, Any], after: dict[str, Any], ignored: Collection[str] = ()
) -> list[tuple[str, str]]:
    """Return at most one breach, because the later results follow from the earlier ones."""
    changed = [name for name in before if name not in ignored and before[name] != after[name]]
    return [(name, f"{before[name]} became {after[name]}") for name in changed[:1]]


async def _summarize(world: World, sight: Sight) -> dict[str, Any]:
    """Return the results without their IDs and times."""
    reports = [report for report in await sight.read_reports() if report.fills]
    due = [(name, row) for name, rows in (await sight.read_lists("reviews_due")).items() for row in rows]
    alerts = [(name, row) for name, rows in (await sight.read_lists("alerts")).items() for row in rows]
    return {
        "reports": sorted(
            (sorted(record.no for record in world.diary.list_records(report)), report.summary.active_mme or 0)
            for report in reports
        ),
        "due reviews": sorted(f"{name} {row.due_on} {row.reviewed_on}" for name, row in due),
        "alerts": sorted(
            f"{name} {row.rule} {row.raised_on} {row.is_doubtful} {row.has_doubted_fill}" for name, row in alerts
        ),
        "viewed alerts": await _list_viewed_alerts(sight),
        "marked fills": sorted(record.no for record in await sight.read_blamed_records()),
        "missed reviews": await sight.count_missed_reviews(),
        "missing days": await list_missing_days(world, sight),
    }


async def _list_viewed_alerts(sight: Sight) -> list[str]:
    lists = await sight.read_lists("alerts")
    return sorted(f"{name} {row.rule} {row.raised_on}" for name, rows in lists.items() for row in rows if row.is_viewed)


PROMISES = (
    a_rebuild_changes_nothing,
    a_reinstated_account_is_as_before,
    a_stranger_changes_nothing,
    a_fill_that_is_voided_and_resent_is_as_before,
    an_undone_merge_is_like_a_declined_one,
)
