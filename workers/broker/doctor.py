"""The checks of `pmp doctor`: compare the broker with the planned topology, and send test messages (canaries) through it.

The management API shows everything except ``rabbitmq.conf``. Without it, the checks use only AMQP, which shows whether the queues
and exchanges exist and whether a message arrives.
"""

import asyncio
from collections.abc import Iterable
from dataclasses import dataclass

from messages.errors import Misconfigured
from workers.broker.comparison import compare
from workers.broker.connection import connected
from workers.broker.findings import Finding, finding, remedy, worst_first
from workers.broker.management import Management
from workers.broker.probe import find_competing_readers, find_missing, find_unreadable, send_canary
from workers.broker.snapshot import is_current, with_current_policies
from workers.broker.topology import EVENTS, INBOUND, Plan


@dataclass(frozen=True, slots=True)
class Examination:
    """What the workers require of the broker, and the timeouts of the checks."""

    handler_budget_seconds: float = 300.0
    """The longest time that a handler may need for one delivery."""
    body_bytes_max: int = 1024 * 1024
    """The largest body that the workers accept. 0 sends no large test message."""
    probe_permissions: bool = True
    """Whether to try each permission. This writes a line for each queue into the broker's log."""
    answer_seconds: float = 10.0
    """The timeout of each AMQP request."""
    settle_seconds: float = 12.0
    """How long to wait until the management API shows present values. They can be five seconds old."""
    counts_readers: bool = True
    """Whether to check that each ordered queue has at most one consumer."""


async def examine(
    plan: Plan, amqp_url: str, management: Management | None, examination: Examination = Examination()
) -> list[Finding]:
    """Return all findings, the worst first. On a good broker all are ``good``.

    Raises:
        BrokerAway: the broker or its management API does not answer.
        Misconfigured: a URL, password or virtual host is wrong, so nothing could be checked.
    """
    timeout_seconds = examination.answer_seconds
    findings = [] if management is None else await _compare_when_settled(plan, management, examination)
    async with connected(amqp_url, timeout_seconds) as connection:
        if management is None:
            findings.append(finding("management.absent", "management"))
            findings += await find_missing(connection, plan, timeout_seconds)
        if examination.probe_permissions:
            findings += await find_unreadable(connection, plan, timeout_seconds)
        if examination.counts_readers:
            findings += await find_competing_readers(connection, plan, timeout_seconds)
        for exchange in (INBOUND, EVENTS):
            findings.append(await send_canary(connection, exchange, size=0, seconds=timeout_seconds))
        if examination.body_bytes_max:
            findings.append(
                await send_canary(connection, INBOUND, size=examination.body_bytes_max, seconds=timeout_seconds)
            )
    # Each queue and exchange without a problem gets a "good" finding.
    faulty_names = {result.subject for result in findings if result.severity != "good"}
    verified = "exists" if management is None else "is configured correctly"
    for check, parts in (("queue", plan.queues), ("exchange", plan.exchanges)):
        findings += [finding(check, part.name, verified=verified) for part in parts if part.name not in faulty_names]
    return worst_first(findings)


async def _compare_when_settled(plan: Plan, management: Management, examination: Examination) -> list[Finding]:
    """Wait until the management API's statistics have caught up, and then compare the broker with the plan."""
    broker = await management.snapshot()
    try:
        async with asyncio.timeout(examination.settle_seconds):
            while not is_current(plan, broker):
                await asyncio.sleep(1.0)
                broker = await management.snapshot()
    except TimeoutError:
        # On a busy broker, outdated statistics would hide a harmful policy, or report one that was just repaired.
        broker = with_current_policies(broker, await management.read_policy_names())
    return list(compare(plan, broker, examination.handler_budget_seconds))


def refuse_to_start(findings: Iterable[Finding]) -> None:
    """Refuse to start on a broker that would lose messages.

    Raises:
        Misconfigured: names each reason.
    """
    fatal_findings = [result for result in findings if result.severity == "loses_messages"]
    if fatal_findings:
        sentences = " ".join(result.sentence for result in fatal_findings)
        raise Misconfigured(
            f"This RabbitMQ configuration would lose messages. {sentences} {remedy(fatal_findings)}".rstrip()
        )
