"""The doctor on a real broker: each misconfiguration is made, and must be found by its name."""

import asyncio
import os
import re
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import ExitStack, asynccontextmanager
from dataclasses import dataclass, replace
from itertools import repeat
from unittest.mock import AsyncMock
from urllib.parse import urlsplit, urlunsplit

import aio_pika
import pytest
from aio_pika.abc import AbstractChannel

from frontends.local.rabbitmq import Broker
from messages.errors import Misconfigured
from tests.helpers.servers import RIGHTS_OF_A_WORKER, fresh_vhost
from workers.broker.declare import declare
from workers.broker.doctor import Examination, examine, refuse_to_start
from workers.broker.findings import Finding, Severity
from workers.broker.management import Management, parse_vhost
from workers.broker.snapshot import QueueState
from workers.broker.topology import DEAD, EVENTS, FILES, INBOUND, JOURNAL, UNROUTED, plan_topology

PLAN = plan_topology(["mail", "dispensation"])
MAIL, RECORDS = "pmp.mail", "pmp.dispensation"
LOSES: Severity = "loses_messages"
FAULT: Severity = "fault"
WARNING: Severity = "warning"
SETTLED = Examination()
AT_ONCE = Examination(settle_seconds=0.0)
WITHIN_SECONDS = 30.0


@dataclass(frozen=True, slots=True)
class BreakableBroker:
    """A broker with the whole topology, and the means to break it."""

    amqp_url: str
    management: Management
    channel: AbstractChannel

    async def examined(self, examination: Examination = SETTLED) -> list[Finding]:
        return await examine(PLAN, self.amqp_url, self.management, examination)

    async def statistics(self, condition, seconds=WITHIN_SECONDS) -> tuple[QueueState, ...]:
        """Wait until the queues, by name, meet the condition, and return them."""
        async with asyncio.timeout(seconds):
            while True:
                queues = await self.management.queues()
                if condition({queue.name: queue for queue in queues}):
                    return queues
                await asyncio.sleep(0.5)

    async def freeze_statistics(self, monkeypatch) -> None:
        """Let the statistics of every queue appear, and then stop changing, as on an overloaded broker."""
        frozen = await self.statistics(lambda queues: all(queue.is_policy_known for queue in queues.values()))
        monkeypatch.setattr(Management, "queues", AsyncMock(return_value=frozen))

    async def policy(self, name: str, *without: str, **keys: str | int) -> None:
        """Set the planned policy with this name, but change these keys (``_`` for ``-``)."""
        planned = next(policy for policy in PLAN.policies if policy.name == name)
        definition = planned.definition(await self.management.version())
        definition |= {key.replace("_", "-"): value for key, value in keys.items()}
        body = {
            "pattern": planned.pattern,
            "apply-to": planned.applies_to,
            "priority": planned.priority,
            "definition": {key: value for key, value in definition.items() if key not in without},
        }
        await self.management.ask("PUT", f"policies/{self.management.vhost}/{name}", body=body)

    async def rival(self, priority: int, kind: str = "policies", **keys: str | int) -> None:
        """A stranger's policy fits every queue of ours."""
        definition = {key.replace("_", "-"): value for key, value in keys.items()}
        body = {"pattern": "^pmp", "apply-to": "queues", "priority": priority, "definition": definition}
        await self.management.ask("PUT", f"{kind}/{self.management.vhost}/stranger", body=body)

    async def without_policy(self, name: str) -> None:
        await self.management.ask("DELETE", f"policies/{self.management.vhost}/{name}")

    async def queue(self, name: str, **arguments: str | int) -> None:
        """The queue is declared anew with these arguments (``_`` for ``-``), bound as planned."""
        await self.channel.queue_delete(name)
        table: dict[str, str | int] = {key.replace("_", "-"): value for key, value in arguments.items()}
        queue = await self.channel.declare_queue(name, durable=True, arguments={**table})
        for binding in PLAN.bindings:
            if binding.queue == name:
                await queue.bind(binding.exchange, binding.routing_key)

    async def bound(self, queue: str, exchange: str, key: str) -> None:
        await (await self.channel.declare_queue(queue, passive=True)).bind(exchange, key)

    async def unbound(self, queue: str, exchange: str, key: str) -> None:
        await (await self.channel.declare_queue(queue, passive=True)).unbind(exchange, key)

    async def examined_as(self, name: str, **changed: str) -> list[Finding]:
        """What the doctor finds with the permissions of a worker, changed in these. The user exists only meanwhile."""
        user = f"{name}-{os.getpid()}"
        await self.management.ask("PUT", f"users/{user}", body={"password": "secret", "tags": ""})
        rights = RIGHTS_OF_A_WORKER | changed
        await self.management.ask("PUT", f"permissions/{self.management.vhost}/{user}", body=rights)
        parts = urlsplit(self.amqp_url)
        url = urlunsplit(parts._replace(netloc=f"{user}:secret@{parts.hostname}:{parts.port}"))
        try:
            return await examine(PLAN, url, self.management, AT_ONCE)
        finally:
            await self.management.ask("DELETE", f"users/{user}")


@asynccontextmanager
async def site_with_faults(rabbitmq: Broker, amqp_url: str) -> AsyncIterator[BreakableBroker]:
    """The virtual host with the topology as planned."""
    assert rabbitmq.management_url
    management = Management(rabbitmq.management_url, parse_vhost(amqp_url))
    await declare(amqp_url, management, PLAN)
    async with await aio_pika.connect(amqp_url) as connection:
        yield BreakableBroker(amqp_url, management, await connection.channel(on_return_raises=True))


@pytest.fixture
async def site(rabbitmq: Broker, amqp_url: str) -> AsyncIterator[BreakableBroker]:
    """A virtual host of this test alone, with the topology as planned."""
    async with site_with_faults(rabbitmq, amqp_url) as site:
        yield site


async def foreign_binding(site: BreakableBroker) -> None:
    await site.channel.declare_queue("tap", durable=True)
    await site.bound("tap", INBOUND, "#")


async def operator_policy(site: BreakableBroker) -> None:
    """Only a queue's statistics name its operator policy, so this waits for them."""
    await site.rival(1, "operator-policies", max_length=10)
    await site.statistics(lambda queues: queues[MAIL].operator_policy, seconds=120)  # All of BROKEN runs at once.


async def exchange_of_another_type(site: BreakableBroker) -> None:
    await site.channel.exchange_delete(EVENTS)
    await site.channel.declare_exchange(EVENTS, "direct", durable=True)


QUORUM: dict[str, str | int] = {"x_queue_type": "quorum"}
TIE = next(policy.priority for policy in PLAN.policies if policy.name == MAIL)

Break = Callable[[BreakableBroker], Awaitable[object]]

BROKEN: list[tuple[Break, str, str, Severity]] = [
    # what catches dead letters
    (lambda s: s.channel.exchange_delete(DEAD), "dead_letter.exchange_missing", DEAD, LOSES),
    (lambda s: s.unbound(DEAD, DEAD, ""), "dead_letter.unbound", DEAD, LOSES),
    (lambda s: s.channel.queue_delete(DEAD), "queue.missing", DEAD, LOSES),
    # a strategy silently downgraded
    (lambda s: s.policy(MAIL, "dead-letter-strategy"), "dead_letter.strategy", MAIL, LOSES),
    (lambda s: s.policy(MAIL, overflow="drop-head"), "dead_letter.overflow", MAIL, LOSES),
    (lambda s: s.policy(DEAD, "overflow"), "dead_letter.overflow", DEAD, LOSES),
    # dead letters that go nowhere, elsewhere or round
    (lambda s: s.policy(MAIL, "dead-letter-exchange"), "dead_letter.absent", MAIL, LOSES),
    (lambda s: s.policy(MAIL, dead_letter_exchange="amq.fanout"), "dead_letter.target", MAIL, LOSES),
    (lambda s: s.policy(DEAD, dead_letter_exchange="amq.fanout"), "dead_letter.unexpected", DEAD, LOSES),
    (lambda s: s.policy(DEAD, dead_letter_exchange=DEAD), "dead_letter.cycle", DEAD, LOSES),
    (lambda s: s.policy(DEAD, dead_letter_exchange=INBOUND), "dead_letter.cycle", DEAD, LOSES),
    # arguments that beat the policy
    (lambda s: s.queue(MAIL, **QUORUM, x_dead_letter_exchange="gone"), "dead_letter.argument", MAIL, LOSES),
    (lambda s: s.queue(MAIL, **QUORUM, x_dead_letter_exchange=DEAD), "dead_letter.argument", MAIL, WARNING),
    (
        lambda s: s.queue(MAIL, **QUORUM, x_dead_letter_strategy="at-most-once"),
        "dead_letter.strategy",
        MAIL,
        LOSES,
    ),
    (lambda s: s.queue(MAIL, **QUORUM, x_max_length=100), "queue.argument", MAIL, WARNING),
    (lambda s: s.queue(MAIL, **QUORUM, x_expires=3_600_000), "expiry.queue", MAIL, LOSES),
    (lambda s: s.queue(MAIL, x_queue_type="classic"), "queue.type", MAIL, LOSES),
    # policies removed, overridden, tied, changed, tightened
    (lambda s: s.without_policy(MAIL), "policy.missing", MAIL, LOSES),
    (lambda s: s.rival(2000, max_length=10), "policy.overridden", MAIL, LOSES),
    (lambda s: s.rival(TIE, max_length=10), "policy.tie", MAIL, LOSES),
    (lambda s: s.policy(MAIL, max_length_bytes=1_000_000), "policy.changed", MAIL, WARNING),
    (operator_policy, "operator_policy.tightens", MAIL, FAULT),
    # limits
    (lambda s: s.policy(MAIL, "delivery-limit"), "delivery_limit.absent", MAIL, FAULT),
    (lambda s: s.policy(MAIL, delivery_limit=2), "delivery_limit.low", MAIL, FAULT),
    (lambda s: s.policy(DEAD, delivery_limit=20), "delivery_limit.low", DEAD, LOSES),
    (lambda s: s.policy(UNROUTED, delivery_limit=20), "delivery_limit.low", UNROUTED, LOSES),
    (lambda s: s.policy(MAIL, "max-length-bytes"), "length.unbounded", MAIL, WARNING),
    (lambda s: s.policy(MAIL, message_ttl=60_000), "expiry.messages", MAIL, FAULT),
    (lambda s: s.policy(DEAD, message_ttl=60_000), "expiry.messages", DEAD, LOSES),
    # the alternate exchange
    (lambda s: s.without_policy(INBOUND), "alternate.absent", INBOUND, LOSES),
    (lambda s: s.policy(INBOUND, alternate_exchange="amq.fanout"), "alternate.target", INBOUND, LOSES),
    (lambda s: s.unbound(UNROUTED, UNROUTED, ""), "alternate.unbound", UNROUTED, LOSES),
    (lambda s: s.channel.exchange_delete(UNROUTED), "exchange.missing", UNROUTED, LOSES),
    # queues, exchanges and bindings
    (lambda s: s.channel.queue_delete(MAIL), "queue.missing", MAIL, FAULT),
    (lambda s: s.unbound(FILES, INBOUND, "dispensation.file_submitted"), "binding.missing", FILES, FAULT),
    (lambda s: s.bound(RECORDS, INBOUND, "dispensation.#"), "binding.extra", RECORDS, FAULT),
    (foreign_binding, "binding.foreign", "tap", WARNING),
    (exchange_of_another_type, "exchange.type", EVENTS, FAULT),
]


def named(findings: list[Finding], rule: str, subject: str) -> Finding:
    """Return the finding with this name about this subject. If there is none, the error lists all findings."""
    found = [finding for finding in findings if (finding.id, finding.subject) == (rule, subject)]
    assert found, [finding for finding in findings if finding.severity != "good"]
    return found[0]


async def examined_broken(rabbitmq: Broker, amqp_url: str, break_it: Break) -> list[Finding]:
    """What the doctor says about a virtual host of its own, broken in this one way."""
    async with site_with_faults(rabbitmq, amqp_url) as site:
        await break_it(site)
        return await site.examined(replace(SETTLED, probe_permissions=False))


@pytest.fixture(scope="module")
def examinations(rabbitmq: Broker) -> Iterator[list[list[Finding]]]:
    """The findings for each entry of BROKEN: all at once, for each waits until the statistics catch up."""

    async def all_at_once(urls: list[str]) -> list[list[Finding]]:
        ways = [break_it for break_it, *_ in BROKEN]
        return await asyncio.gather(*map(examined_broken, repeat(rabbitmq), urls, ways))

    with ExitStack() as vhosts:
        yield asyncio.run(all_at_once([vhosts.enter_context(fresh_vhost(rabbitmq)) for _ in BROKEN]))


@pytest.mark.parametrize("number", range(len(BROKEN)), ids=[f"{rule} {name}" for _, rule, name, _ in BROKEN])
def test_a_misconfiguration_is_found(examinations: list[list[Finding]], number: int) -> None:
    """Each way to break the topology has its finding, and what would lose messages stops the workers."""
    _, rule, subject, severity = BROKEN[number]
    findings = examinations[number]
    assert named(findings, rule, subject).severity == severity
    if severity == LOSES:
        with pytest.raises(Misconfigured, match=re.escape(subject)):
            refuse_to_start(findings)


async def test_the_planned_topology_is_good(site: BreakableBroker) -> None:
    """On a topology as planned every queue, exchange and canary is good, and nothing else is said."""
    findings = await site.examined()
    assert [finding for finding in findings if finding.severity != "good"] == []
    assert {queue.name for queue in PLAN.queues} <= {finding.subject for finding in findings}
    assert [finding.subject for finding in findings if finding.id == "canary"] == [EVENTS, INBOUND, INBOUND]
    refuse_to_start(findings)


async def test_outdated_statistics_do_not_hide_a_harmful_policy(site: BreakableBroker, monkeypatch) -> None:
    await site.freeze_statistics(monkeypatch)
    await site.policy(DEAD, dead_letter_exchange=DEAD)
    await site.without_policy(MAIL)
    findings = await site.examined(AT_ONCE)
    assert named(findings, "dead_letter.cycle", DEAD).severity == LOSES
    assert named(findings, "policy.missing", MAIL).severity == LOSES
    await site.rival(2000, max_length=10)
    assert named(await site.examined(AT_ONCE), "policy.overridden", RECORDS).severity == LOSES


async def test_outdated_statistics_do_not_fault_a_repaired_policy(site: BreakableBroker, monkeypatch) -> None:
    await site.without_policy(MAIL)
    await operator_policy(site)
    await site.freeze_statistics(monkeypatch)
    await site.policy(MAIL)
    await site.management.ask("DELETE", f"operator-policies/{site.management.vhost}/stranger")
    assert [finding for finding in await site.examined(AT_ONCE) if finding.severity != "good"] == []


async def test_a_policy_that_rabbitmq_ignores_does_not_count(site: BreakableBroker) -> None:
    """Quorum queues ignore a whole policy that sets ``queue-mode``, whether it is a stranger's or ours."""
    await site.rival(2000, queue_mode="lazy")
    await site.policy(MAIL, queue_mode="lazy")
    await site.statistics(
        lambda queues: not queues[MAIL].policy and all(queue.is_policy_known for queue in queues.values())
    )
    findings = await site.examined(AT_ONCE)
    assert named(findings, "policy.missing", MAIL).severity == LOSES
    assert {finding.subject for finding in findings if finding.severity != "good"} == {MAIL}


async def test_an_examination_leaves_no_trace(site: BreakableBroker) -> None:
    """A waiting message is neither taken nor counted as delivered, and no queue is left behind."""
    inbound = await site.channel.get_exchange(INBOUND, ensure=False)
    await inbound.publish(aio_pika.Message(b"{}"), "mail.bounced", mandatory=True)
    await site.examined(AT_ONCE)
    # RabbitMQ deletes the doctor's own queues in the background, after it has closed their channel.
    await site.statistics(lambda queues: queues.keys() == {queue.name for queue in PLAN.queues})
    mail = await site.channel.declare_queue("pmp.mail", passive=True)
    assert mail.declaration_result.message_count == 1
    async with mail.iterator(timeout=10) as arrivals:
        message = await anext(arrivals)
        await message.ack()
    assert not message.redelivered
    assert not message.headers.get("x-delivery-count")


async def test_messages_out_of_sight_are_found(site: BreakableBroker) -> None:
    """A dead letter that cannot be delivered is neither ready nor unacknowledged, and is reported."""
    await site.channel.exchange_delete(DEAD)
    inbound = await site.channel.get_exchange(INBOUND, ensure=False)
    await inbound.publish(aio_pika.Message(b"{}"), "mail.bounced", mandatory=True)
    mail = await site.channel.declare_queue("pmp.mail", passive=True)
    async with mail.iterator(timeout=10) as arrivals:
        await (await anext(arrivals)).reject(requeue=False)
    await site.statistics(lambda queues: queues[MAIL].hidden)
    assert named(await site.examined(AT_ONCE), "queue.hidden", "pmp.mail").severity == "fault"


async def test_the_largest_message_must_fit(site: BreakableBroker) -> None:
    """A canary as large as our own limit finds a broker that takes less."""
    findings = await site.examined(replace(AT_ONCE, body_bytes_max=129 * 1024 * 1024, answer_seconds=60.0))
    assert named(findings, "message_size.short", INBOUND).severity == "fault"


async def test_the_permissions_of_the_workers_user_suffice(site: BreakableBroker) -> None:
    """The user that the plan proposes lacks nothing."""
    findings = await site.examined_as("worker-enough")
    lacking = [finding for finding in findings if finding.id.startswith(("permission.", "canary."))]
    assert lacking == []


@pytest.mark.parametrize(
    ("changed", "rule", "subject"),
    [
        ({"read": rf"^({FILES}|{EVENTS}|{INBOUND}|pmp\.doctor\..*)$"}, "permission.read", "pmp.mail"),
        ({"write": rf"^({INBOUND}|pmp\.doctor\..*)$"}, "canary.permission", EVENTS),
        ({"write": rf"^({EVENTS}|pmp\.doctor\..*)$"}, "canary.permission", INBOUND),
        ({"configure": "^$"}, "canary.permission", INBOUND),
    ],
    ids=["read a queue", "write events", "write inbound", "configure the canary"],
)
async def test_a_missing_permission_is_found(
    site: BreakableBroker, changed: dict[str, str], rule: str, subject: str
) -> None:
    """What the connection's user may not do is tried, and named in the broker's own words."""
    findings = await site.examined_as("worker-lacking", **changed)
    finding = named(findings, rule, subject)
    assert finding.severity == "fault"
    assert "worker-lacking" in finding.sentence


async def test_without_management_the_doctor_says_what_it_cannot_see(site: BreakableBroker) -> None:
    """AMQP alone shows a sound broker as far as it can, and the rest as not looked at."""
    findings = await examine(PLAN, site.amqp_url, None, AT_ONCE)
    assert [finding.id for finding in findings if finding.severity != "good"] == ["management.absent"]
    assert named(findings, "queue", MAIL).sentence == "pmp.mail exists."
    refuse_to_start(findings)


async def test_beside_a_journal_a_missing_queue_or_binding_loses_messages(site: BreakableBroker) -> None:
    """The journal's copy counts as routed, so pmp.unrouted gets nothing."""
    await declare(site.amqp_url, site.management, PLAN, journal=True)
    await site.channel.queue_delete(MAIL)
    await site.unbound(FILES, INBOUND, "dispensation.file_submitted")
    for queue in (RECORDS, JOURNAL):  # After an upgrade, neither has the binding of a new message type.
        await site.unbound(queue, INBOUND, "dispensation.zero_reported")
    findings = await site.examined(AT_ONCE)
    without_management = await examine(PLAN, site.amqp_url, None, AT_ONCE)
    for lost in (
        named(findings, "queue.missing", MAIL),
        named(findings, "binding.missing", FILES),
        named(without_management, "queue.missing", MAIL),
    ):
        assert (lost.severity, "`pmp recover`" in lost.sentence) == (LOSES, True)
    unrouted = named(findings, "binding.missing", RECORDS)
    assert (unrouted.severity, "`pmp recover`" in unrouted.sentence) == (FAULT, False)


async def test_without_management_what_is_missing_is_still_found(site: BreakableBroker) -> None:
    """A missing queue or exchange shows in a passive declare."""
    await site.channel.queue_delete("pmp.mail")
    await site.channel.exchange_delete(DEAD)
    findings = await examine(PLAN, site.amqp_url, None, AT_ONCE)
    assert named(findings, "queue.missing", "pmp.mail").severity == "fault"
    assert named(findings, "dead_letter.exchange_missing", DEAD).severity == "loses_messages"
