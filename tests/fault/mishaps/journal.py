"""A journal that is deleted, declared again, cut or stuck, and backups that are left out."""

import asyncio
import sqlite3
from contextlib import closing
from datetime import timedelta

from tests.fault.load import each_once, publish, tickets
from tests.fault.mishaps.stage import Alert, Calm, Mishap, all_sent, running, settled, stop_and_restore
from tests.helpers.journal import age_journal, cut_power, declare_journal, delete_journal, journal_sizes
from tests.helpers.servers import rabbitmqctl
from tests.helpers.site import until
from workers.broker.management import parse_vhost


async def _back_up(stage):
    stage.kept["backup"] = file = stage.site.folder / f"{stage.now():%H%M%S%f}.db"
    code, _, errors = await stage.pmp("backup", "--taken" if "://" in stage.site.store else str(file))
    assert code == 0, errors


async def _work(stage):
    """Let the site commit something."""
    done = stage.kept["tickets"] = stage.kept.get("tickets", 0) + 1
    load = tickets(done)
    await publish(stage.site.amqp_url, load[-1:])
    await each_once(stage.site, load)


async def _with_journal(stage):
    await declare_journal(stage.site)
    await running(stage)


async def _backed_up(stage):
    await _with_journal(stage)
    await _back_up(stage)
    await _work(stage)


async def _backed_up_when_aged(stage):
    await declare_journal(stage.site)
    await age_journal(stage.site)
    await _backed_up(stage)


async def _delete(stage):
    await delete_journal(stage.site)


async def _delete_and_prove(stage):
    await stage.stop()
    await _delete(stage)
    code, out, _ = await stage.pmp("prove")
    assert (code, "Integrity check FAILED" in out, "journal was deleted" in out) == (1, True, True), out
    await stage.start("run")


async def _declare_again(stage):
    await stage.stop()
    await _delete(stage)
    await declare_journal(stage.site)
    await stage.start("run")
    await _work(stage)


async def _begin_anew(stage):
    await _back_up(stage)
    assert "journal_incomplete" in await stage.alerts(), "a backup does not bring the journal back"
    await stage.stop()
    await declare_journal(stage.site)
    await stage.start("run")
    await _back_up(stage)
    assert (await stage.pmp("prove"))[0] == 0


async def _cut_the_power(stage):
    sizes = journal_sizes(stage.broker.node)
    await _work(stage)
    await stage.site.stop_all()
    await asyncio.to_thread(cut_power, stage.broker.node, sizes)
    await stage.start("run")
    await _work(stage)


def _tell_the_writer(verb):
    """Suspend or resume the process that writes the stream. That is what a journal without a reachable replica does."""

    async def act(stage):
        name = f'rabbit_misc:r(<<"{parse_vhost(stage.site.amqp_url)}">>, queue, <<"pmp.journal">>)'
        await rabbitmqctl(
            stage.broker.node, "eval", f"{{ok, Q}} = rabbit_amqqueue:lookup({name}), sys:{verb}(amqqueue:get_pid(Q))."
        )

    return act


async def _give_up(stage):
    assert (await stage.pmp("backup", "--give-up-journal"))[0] == 0
    assert (await stage.pmp("prove"))[0] == 0


def _days_pass(days):
    async def cause(stage):
        await stage.stop()
        await stage.later(timedelta(days=days))
        assert (await stage.pmp("prove"))[0] == 0  # the nightly proof would run on the real clock
        assert (await stage.pmp("clock", "--why", "The site was stopped"))[0] == 0
        await stage.start("run")
        await settled(stage, {"backup_too_old"})

    return cause


async def _recover(stage):
    await stop_and_restore(stage, stage.kept["backup"])
    for command in ("recover", "prove"):
        code, out, errors = await stage.pmp(command)
        assert code == 0, out + errors
    await stage.start("run")
    await settled(stage)


def _copy_database(source, target):
    with closing(sqlite3.connect(source)) as reading, closing(sqlite3.connect(target, timeout=30)) as writing:
        reading.backup(writing)


async def _fail_over(stage):
    """Put the database back to an earlier state under the running processes, and let them accept another message."""
    standby, counted = stage.site.folder / "standby.db", stage.site.counted
    await stage.later()
    _copy_database(stage.site.store, standby)
    await _work(stage)
    await all_sent(stage)
    _copy_database(standby, stage.site.store)
    await publish(stage.site.amqp_url, tickets(2)[1:])
    await until(counted.tickets, "the site continues")


async def _recover_lost_commits(stage):
    assert (await stage.pmp("prove"))[0] == 1
    code, _, errors = await stage.pmp("recover")
    assert (code, "Stop all processes" in errors) == (78, True), errors
    await stage.stop()
    for command in (["recover"], ["prove"], ["outbox", "release", "--all-matching", "--state", "held", "--why", "New"]):
        code, out, errors = await stage.pmp(*command)
        assert code == 0, out + errors
    await stage.start("run")
    await each_once(stage.site, tickets(2))


MISHAPS = (
    Mishap(
        "a failover loses commits",
        _fail_over,
        Alert("commits_lost", "run `pmp recover`"),
        repair=_recover_lost_commits,
        before=_with_journal,
    ),
    Mishap(
        "the journal is deleted while nothing runs",
        _delete_and_prove,
        Alert("journal_incomplete", "was deleted, so"),
        repair=_begin_anew,
        before=_backed_up,
    ),
    Mishap(
        "the journal is deleted on purpose, and the site is not told",
        _delete,
        Alert("journal_incomplete", "--give-up-journal"),
        repair=_give_up,
        before=_with_journal,
    ),
    Mishap(
        "the journal is declared again without a new backup",
        _declare_again,
        Alert("journal_incomplete", "is missing change records"),
        repair=_back_up,
        before=_backed_up_when_aged,
        engines=("sqlite", "postgres"),
    ),
    Mishap(
        "the nightly backup is never set up",
        _days_pass(3),
        Alert("backup_too_old", "No backup has been recorded"),
        repair=_back_up,
        before=_with_journal,
    ),
    Mishap(
        "the nightly backup stops",
        _days_pass(8),
        Alert("backup_too_old", "8 d.* old"),
        repair=_back_up,
        before=_backed_up,
        engines=("sqlite", "postgres"),
    ),
    Mishap(
        "the broker loses power",
        _cut_the_power,
        Alert("journal_incomplete", "is missing change records"),
        repair=_back_up,
        before=_backed_up,
    ),
    Mishap(
        "the journal confirms nothing",
        _tell_the_writer("suspend"),
        Alert("journal_unconfirmed", "is not confirming writes"),
        repair=_tell_the_writer("resume"),
        before=_backed_up,
    ),
    Mishap("a recovery with a journal", _recover, Calm(), before=_backed_up),
)
