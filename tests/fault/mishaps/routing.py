"""A queue or a binding is missing, while RabbitMQ goes on confirming messages. The runbook's steps bring them back."""

from tests.fault.load import each_once, publish, tickets
from tests.fault.mishaps.stage import Alert, Calm, Mishap, Refusal, running
from tests.helpers.journal import declare_journal
from tests.helpers.site import until
from workers.broker.connection import connected
from workers.broker.topology import INBOUND

_QUEUE = "pmp.ticket"
_LOAD = tickets(2)
"""The first ticket arrives in time, and the second while its route is missing."""


async def _without_journal(stage):
    stage.site.more["PMP_MANAGEMENT_URL"] = stage.site.management_url
    await running(stage)
    await publish(stage.site.amqp_url, _LOAD[:1])
    await each_once(stage.site, _LOAD[:1])


async def _with_journal(stage):
    await declare_journal(stage.site)
    await _without_journal(stage)


async def _unbind(stage):
    async with connected(stage.site.amqp_url, 10) as connection, connection.channel() as channel:
        await (await channel.get_queue(_QUEUE)).unbind(INBOUND, "ticket.#")
    await publish(stage.site.amqp_url, _LOAD[1:])


async def _delete_queue(stage):
    async with connected(stage.site.amqp_url, 10) as connection, connection.channel() as channel:
        await channel.queue_delete(_QUEUE)
    await publish(stage.site.amqp_url, _LOAD[1:])


async def _stop_and_unbind(stage):
    await stage.stop()
    await _unbind(stage)


async def _run(stage, command):
    code, out, errors = await stage.pmp(*command.split())
    assert code == 0, out + errors
    return " ".join(errors.split())


async def _expect_both_emails(stage):
    def have_arrived():
        emails = [file.read_text() for file in (stage.site.folder / "mail").glob("*.eml")]
        return sum("X-PMP-Notice: ticket.opened" in email for email in emails) == len(_LOAD)

    await until(lambda: stage.site.counted.tickets() == [ticket.ticket_id for ticket in _LOAD], "both are stored")
    await until(have_arrived, "each ticket has one email")


async def _declare_and_recover(stage):
    assert "run `pmp recover`" in await _run(stage, "topology declare")
    await stage.within_two_minutes(lambda alerts: "routing is repaired" in alerts["intake_blocked"])
    code, _, errors = await stage.pmp("recover")
    assert (code, "Stop all processes first" in errors) == (78, True), errors
    await stage.stop()
    code, out, _ = await stage.pmp("recover")
    assert (code, "processed late" in out, "1 ticket.opened" in " ".join(out.split())) == (1, True, True), out
    await _run(stage, "recover --checked Reviewed")
    await stage.start("run")
    await _run(stage, "outbox release --all-matching --state held --why Unsent")
    await _expect_both_emails(stage)
    assert "pmp recover" not in await _run(stage, "topology declare")


async def _declare_and_replay(stage):
    assert "pmp recover" not in await _run(stage, "topology declare")
    await _run(stage, "dead-letters replay --all-matching --code not_routed --why Rebound")
    await _expect_both_emails(stage)


async def _declare(stage):
    await _run(stage, "topology declare")


async def _restart_broker(stage):
    stage.broker.stop()
    await stage.later()
    stage.broker.start()
    await publish(stage.site.amqp_url, _LOAD[1:])
    await each_once(stage.site, _LOAD)


MISHAPS = (
    Mishap(
        "a binding is missing beside a journal",
        _unbind,
        Alert("intake_blocked", r"missing a binding: pmp\.ticket.*`pmp recover`"),
        repair=_declare_and_recover,
        before=_with_journal,
        engines=("sqlite", "postgres"),
    ),
    Mishap(
        "a queue is deleted beside a journal",
        _delete_queue,
        Alert("intake_blocked", r"pmp\.ticket is missing.*`pmp recover`", also=frozenset({"queues_missing"})),
        repair=_declare_and_recover,
        before=_with_journal,
    ),
    Mishap(
        "a binding is missing without a journal",
        _unbind,
        Alert("intake_blocked", "replay the dead letters", also=frozenset({"failures"})),
        repair=_declare_and_replay,
        before=_without_journal,
    ),
    Mishap(
        "a worker starts while only the journal gets some messages",
        _stop_and_unbind,
        Refusal("only the journal keeps them.*`pmp recover`"),
        repair=_declare,
        before=_with_journal,
    ),
    Mishap("the broker restarts with all its bindings", _restart_broker, Calm(), before=_with_journal),
)
