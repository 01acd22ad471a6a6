"""Load license lists for a small state, whose registrations expire on one day."""

from datetime import date, datetime, time, timedelta
from zoneinfo import ZoneInfo

from handlers.operations.status_snapshot import take_snapshot
from messages.import_ import ImportAccounts, ImportedAccount, ImportedLicense, ImportLicenses, ImportLicensesFinished
from tests.helpers.databases import rows
from tests.helpers.vendor import account
from tests.unit.handlers.bench import HandlerBench, example_programme

EXPIRES = date(2027, 2, 28)
RENEWED = date(2029, 2, 28)


def day(offset):
    """Return the date that is this many days after the expiration date."""
    return EXPIRES + timedelta(days=offset)


def evening(offset):
    """Return a time at which it is already the next day in UTC."""
    return datetime.combine(day(offset), time(22), ZoneInfo("America/New_York"))


async def alerts_on(bench, offset):
    bench.now = evening(offset)
    snapshot = await bench.store.read(lambda tx: take_snapshot(tx, bench.programme.policy, bench.now))
    return [(alert.name, alert.urgency) for alert in snapshot.alerts if alert.name.startswith("licenses")]


async def open_state(store, names, **settings):
    """Return a bench with an imported prescriber for each name, which is also the CSP number."""
    bench = HandlerBench(store, example_programme(**settings), now=evening(-100))
    await add_accounts(bench, *(account(name) for name in names))
    return bench


async def add_accounts(bench, *cells):
    accounts = tuple(ImportedAccount.model_validate(one, strict=False) for one in cells)
    assert (await bench.send(ImportAccounts(rows=accounts))).result["stored"] == len(cells)


def licenses(names, dated, status="active", expires_on=RENEWED):
    """Return the rows of a list that is dated so many days after the expiration, or undated."""
    as_of = None if dated is None else evening(dated)
    return [ImportedLicense(csp_number=name, status=status, expires_on=expires_on, as_of=as_of) for name in names]


async def send_rows(bench, licenses, *, has_more=False):
    return (await bench.send(ImportLicenses(rows=tuple(licenses), has_more=has_more))).result


async def load_list(bench, licenses, *, on, batch_rows=25):
    """Load a list in batches as the command does, and return the reply to its last step."""
    bench.now = evening(on)
    for start in range(0, len(licenses), batch_rows):
        await send_rows(bench, licenses[start : start + batch_rows], has_more=start + batch_rows < len(licenses))
    return await finish(bench)


async def finish(bench, confirmed=None):
    return (await bench.send(ImportLicensesFinished(confirmed=confirmed))).result


async def suspended(bench):
    return {name for (name,) in await rows(bench.store, "SELECT account_id FROM accounts WHERE state = 'suspended'")}
