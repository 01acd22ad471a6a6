"""Rule 21: outdated information gives an account no other main number. On both databases."""

import re
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from pathlib import Path

import pytest

from messages.credential import CredentialChanged, CredentialRosterReceived
from store.accounts import credentials
from tests.helpers import people
from tests.helpers.databases import rows
from tests.helpers.late_messages import START, LateMessageOffice

NUMBERS = {
    "license": ("111111", "222222"),
    "csp": ("CSP1", "CSP2"),
    "dea": (people.own_numbers("first")["dea_number"], people.own_numbers("second")["dea_number"]),
}
every_kind = pytest.mark.parametrize(("kind", "first", "second"), [(kind, *pair) for kind, pair in NUMBERS.items()])


def report(kind, number, status="active", *, days_ago=None, account_id="doctor"):
    as_of = START - timedelta(days=days_ago) if days_ago else None
    return CredentialChanged(credential=kind, status=status, account_id=account_id, number=number, as_of=as_of)


@pytest.fixture
async def office(store):
    await people.open_account(store, "doctor")
    with ThreadPoolExecutor(1) as threads:
        office = LateMessageOffice(store, threads)
        await office.accept(*(report(kind, first, days_ago=30) for kind, (first, _) in NUMBERS.items()))
        yield office


async def read_account(office, kind):
    ((state,),) = await rows(office.store, "SELECT state FROM accounts")
    return state, await office.store.read(lambda tx: credentials.get_number(tx, "doctor", kind))


@every_kind
async def test_an_older_number_is_assigned_only_when_it_is_sent_again(office, kind, first, second):
    await office.accept(report(kind, first, days_ago=5))
    before = await read_account(office, kind)
    reply = await office.reply(await office.send(report(kind, second, days_ago=6)))
    assert (reply.status, reply.code, await read_account(office, kind)) == ("partly_accepted", "superseded", before)
    await office.accept(report(kind, second, days_ago=5))
    assert await read_account(office, kind) == ("active", second)


@every_kind
async def test_a_replayed_number_ends_no_later_sanction(office, kind, first, second):
    message_id = await office.fail(report(kind, second))
    await office.accept(report(kind, first, "revoked", account_id=None))
    assert (await office.run_again(message_id)).code == "superseded"
    assert await read_account(office, kind) == ("suspended", first)


@every_kind
async def test_the_older_lapse_of_a_former_number_suspends_nobody(office, kind, first, second):
    await office.accept(report(kind, second, days_ago=5))
    await office.send(report(kind, first, "lapsed", days_ago=6))
    assert await read_account(office, kind) == ("active", second)


@every_kind
async def test_a_successor_counts_although_the_lapse_has_overtaken_it(office, kind, first, second):
    await office.accept(report(kind, first, "lapsed", days_ago=5), report(kind, second, days_ago=6))
    assert await read_account(office, kind) == ("active", second)


@pytest.mark.parametrize("kind", ["license", "csp"])  # A former DEA number has become an additional one.
async def test_a_replayed_sanction_beats_an_older_number(office, kind):
    first, second = NUMBERS[kind]
    message_id = await office.fail(report(kind, first, "revoked"))
    await office.accept(report(kind, second, days_ago=5))
    assert (await office.run_again(message_id)).status == "accepted"
    assert await read_account(office, kind) == ("suspended", first)


@pytest.mark.parametrize("kind", ["license", "csp"])
async def test_a_replayed_sanction_is_stored_for_the_former_number(office, kind):
    first, second = NUMBERS[kind]
    message_id = await office.fail(report(kind, first, "revoked"))
    await office.accept(report(kind, second))
    assert (await office.run_again(message_id)).status == "partly_accepted"
    assert await read_account(office, kind) == ("active", second)
    assert [
        row[0] for row in await rows(office.store, "SELECT number_key FROM credentials WHERE status = 'revoked'")
    ] == [first]


def list_as_revoked(*, days_ago):
    holder = {"csp_number": "CSP1", "name": "Sam Sample", "status": "revoked"}
    return CredentialRosterReceived(as_of=START - timedelta(days=days_ago), holders=(holder,))


@pytest.mark.parametrize("sanction", [report("csp", None, "revoked", days_ago=20), list_as_revoked(days_ago=20)])
@pytest.mark.parametrize("days_ago", [21, 19])
async def test_a_sanctioned_number_stays_whatever_the_date_of_the_other(office, sanction, days_ago):
    await office.accept(sanction, list_as_revoked(days_ago=0))
    reply = await office.reply(await office.send(report("csp", "CSP2", days_ago=days_ago)))
    assert (reply.status, await read_account(office, "csp")) == ("partly_accepted", ("suspended", "CSP1"))


@pytest.mark.parametrize(("status", "state"), [("revoked", "suspended"), ("lapsed", "active")])
async def test_renewing_an_additional_dea_number_ends_no_sanction(office, status, state):
    additional, main = NUMBERS["dea"]
    await office.accept(report("dea", main), report("dea", main, status), report("dea", additional))
    assert await read_account(office, "dea") == (state, additional if state == "active" else main)


@pytest.mark.parametrize(("number", "account_ids"), [("CSP2", ["doctor"]), ("CSP1", [])])
async def test_the_manuals_query_finds_a_reinstatement_by_another_number(office, number, account_ids):
    page = (Path(__file__).parents[3] / "CHANGELOG.md").read_text()
    query = re.search(r"## Reinstated by another number.*?```sql(.*?);", page, re.DOTALL)[1]
    await office.accept(report("csp", None, "lapsed"), report("csp", number))  # A sanction left the same history.
    assert [row[0] for row in await rows(office.store, query)] == account_ids
