"""Overdue dispensers, after reports, zero reports, exemptions and closings, on both stores (rules 42, 43)."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import date

from handlers.dispensing.days.deadlines import Overdue, iter_overdue_dispensers
from handlers.program.policy import Policy
from store.contract import Store, Transaction, format_db_timestamp
from store.dispensing import dispenser_histories, dispensers
from store.dispensing.dispenser_histories import Report
from store.dispensing.dispensers import Dispenser, Kind
from tests.conformance.examples import NOW

POLICY = Policy()
WEDNESDAY = 24


def june(day: int) -> date:
    """Return a day of June 2026. The 1st, 8th, 15th and 22nd are Mondays. Friday the 19th is a holiday."""
    return date(2026, 6, day)


Days = tuple[int, int]


@dataclass(frozen=True)
class History:
    """What happened to a dispenser that was registered on Monday the 1st. All days are in June."""

    covered_to: int = 1
    zeros: Sequence[Days] = ()
    exempt: Sequence[Days] = ()
    closed_on: int | None = None
    kind: Kind = "pharmacy"


EXPECTED: Mapping[str, tuple[History, Days | None]] = {
    # by name: what was, then the first day not covered and the business days since its deadline, on Wednesday the 24th
    "silent": (History(), (2, 14)),
    "reports": (History(23), None),
    "silent since the holiday": (History(18), (22, 1)),
    "has until midnight": (History(22), None),
    "nothing to report": (History(1, [(2, 23)]), None),
    "nothing to report, piece by piece": (History(1, [(12, 23), (9, 11), (2, 8)]), None),
    "weekends and Juneteenth left out": (History(1, [(2, 5), (8, 12), (15, 18), (22, 23)]), None),
    "one day left out": (History(1, [(2, 8), (10, 23)]), (9, 9)),
    "two days left out": (History(1, [(2, 8), (10, 15), (17, 23)]), (9, 9)),
    "a report behind the first gap": (History(9, [(2, 8), (10, 15), (17, 23)]), (16, 4)),
    "exempt until lately": (History(9, exempt=[(10, 22)]), None),
    "exempt, silent since": (History(9, exempt=[(10, 15)]), (16, 4)),
    "exempt over a weekend and on": (History(12, exempt=[(15, 22)]), None),
    "exempt, a day left out before": (History(9, exempt=[(11, 19)]), (10, 3)),
    "exempt, nothing to report before and since": (History(9, [(10, 10), (20, 23)], [(11, 19)]), None),
    "exempt today": (History(9, exempt=[(24, 24)]), None),
    "exempt tomorrow": (History(9, exempt=[(25, 30)]), (10, 8)),
    "closed, had reported": (History(9, closed_on=9), None),
    "closed, had nothing to report": (History(9, [(10, 12)], closed_on=12), None),
    "closed, a day left out": (History(9, [(11, 12)], closed_on=12), (10, 8)),
    "closed in an exemption": (History(9, exempt=[(10, 12)], closed_on=11), None),
    "closes tomorrow": (History(9, closed_on=25), (10, 8)),
    "a veterinarian in its week": (History(17, kind="veterinarian"), None),
    "a veterinarian behind it": (History(16, kind="veterinarian"), (17, 1)),
    "a veterinarian's period": (History(16, [(17, 22)], kind="veterinarian"), (17, 1)),
    "a veterinarian exempt in its week": (History(9, exempt=[(16, 17)], kind="veterinarian"), None),
    "a veterinarian exempt behind it": (History(9, exempt=[(17, 18)], kind="veterinarian"), (10, 3)),
}


async def _store_history(tx: Transaction, name: str, history: History) -> None:
    one = Dispenser(name, name, history.kind, "", name, "", "", "a@example.org", ())
    await dispensers.register_dispenser(tx, one, on=june(1), seq=1)
    await dispenser_histories.record_reports(
        tx, [Report(name, f"{june(history.covered_to)}", f"{june(history.covered_to)}")]
    )
    for begins, ends in history.zeros:
        period = {"period_from": f"{june(begins)}", "period_to": f"{june(ends)}"}
        await tx.run(
            "submissions.insert_zero_report", dispenser=name, **period, received_at=format_db_timestamp(NOW), seq=2
        )
    for begins, ends in history.exempt:
        await dispensers.exempt(tx, name, reason="sample", from_on=june(begins), to_on=june(ends), seq=3)
    if history.closed_on is not None:
        await dispensers.close(tx, name, closed_on=june(history.closed_on), today=june(1))


async def test_rule_42_the_first_day_without_a_report_is_found(store: Store) -> None:
    """For all dispensers in one run."""

    async def unit(tx: Transaction) -> list[Sequence[Overdue]]:
        for name, (history, _) in EXPECTED.items():
            await _store_history(tx, name, history)
        return [page async for page in iter_overdue_dispensers(tx, june(WEDNESDAY), POLICY)]

    found = {one.dispenser: one for page in await store.write(unit) for one in page}
    assert {name: (one.missing_from.day, one.business_days) for name, one in found.items()} == {
        name: owed for name, (_, owed) in EXPECTED.items() if owed is not None
    }
