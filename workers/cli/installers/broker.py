"""`pmp doctor`, `pmp topology` and `pmp publishers`: everything about RabbitMQ."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Sequence
from typing import Annotated
from urllib.parse import unquote, urlsplit

from cyclopts import App, Parameter

from handlers.program.publishers import Publishers, added_kinds
from messages.message import kinds as all_kinds
from workers.broker import declare as declaring
from workers.broker.definitions import VHOST, permissions_of
from workers.broker.findings import remedy
from workers.broker.management import vhost_of
from workers.broker.topology import plan
from workers.cli.app import AT_FAULT, GOOD, AsJson, DryRun, broker_url, site_settings
from workers.cli.installers.claim import claim
from workers.cli.installers.publishers import add, added_publishers, password, remove
from workers.cli.output import counted, print_json, print_list, print_table, say, say_folded
from workers.factory import examine_broker, management_of, renderer_of

topology_app = App(name="topology", help="Show the queues, exchanges and policies that RabbitMQ needs, or create them.")
publishers_app = App(name="publishers", help="Show who may send which messages. Add or remove a pharmacy's login.")
topology_app.command(claim)
publishers_app.command(add)
publishers_app.command(password)
publishers_app.command(remove)


async def doctor(*, json: AsJson = False) -> int:
    """Check whether RabbitMQ is set up correctly. Say what is wrong, the worst first.

    Exit code 1: something must be corrected. Exit code 78: one of this site's e-mail templates is wrong.
    """
    settings = site_settings()
    renderer_of(settings).check()
    broker_url(settings)
    findings = await examine_broker(settings)
    wrong = [finding for finding in findings if finding.severity != "good"]
    if json:
        print_json(findings)
    else:
        for finding in wrong:
            say(f"{finding.severity.replace('_', ' ').upper()}  {finding.subject} ({finding.id})")
            say_folded(finding.sentence, indent="    ")
        if advice := remedy(findings):
            say_folded(advice)
        passed = len(findings) - len(wrong)
        say(f"{passed} checks passed, {len(wrong)} did not." if wrong else f"All {passed} checks passed.")
    return AT_FAULT if any(one.severity in ("loses_messages", "fault") for one in wrong) else GOOD


@topology_app.command
def show(*, json: AsJson = False) -> None:
    """Show the queues, exchanges and policies that RabbitMQ needs. This works without RabbitMQ."""
    planned = plan()
    if json:
        queues = [{"name": q.name, "terminal": q.terminal, "arguments": dict(q.arguments)} for q in planned.queues]
        policies = [
            {"name": p.name, "pattern": p.pattern, "applies_to": p.applies_to, "priority": p.priority}
            | {"definition": {setting.key: setting.value for setting in p.settings}}
            for p in planned.policies
        ]
        print_json(
            {"exchanges": planned.exchanges, "queues": queues, "bindings": planned.bindings, "policies": policies}
        )
        return
    print_list("Exchanges", planned.exchanges, {"exchange": "name", "type": "kind"}, json=False)
    bindings, policies_of = planned.bindings, {policy.name: policy.settings for policy in planned.policies}
    rows = [
        (
            queue.name,
            ", ".join(one.routing_key or f"all of {one.exchange}" for one in bindings if one.queue == queue.name),
            ", ".join(f"{setting.key}={setting.value}" for setting in policies_of.get(queue.name, ())),
        )
        for queue in planned.queues
    ]
    print_table("Queues (quorum)", ["queue", "messages", "policy"], rows)


@topology_app.command
async def declare(
    *,
    journal: Annotated[
        bool, Parameter(negative="", help="Also keep a copy of all messages for 7 days, for `pmp recover`.")
    ] = False,
    dry_run: DryRun = False,
    json: AsJson = False,
) -> None:
    """Create the queues, exchanges and policies that are missing or different. Nothing is removed."""
    settings = site_settings()
    url, planned, management = broker_url(settings), plan(), management_of(settings)
    changes = await (
        declaring.changes(management, planned, journal=journal)
        if dry_run
        else declaring.declare(url, management, planned, journal=journal)
    )  # fmt: skip
    if json:
        print_json({"dry_run": dry_run, "changes": changes})
        return
    for change in changes:
        say(f"{'would ' if dry_run else ''}{change}")
    say(f"{counted(len(changes), 'change')}." if changes else "Nothing to change: everything exists already.")


@publishers_app.command(name="list")
def list_(
    *,
    dispensers: Annotated[
        bool, Parameter(negative="", help="List only the added logins, with their dispensers.")
    ] = False,
    json: AsJson = False,
) -> None:
    """List each broker user with the kinds of messages that it may send."""
    settings = site_settings()
    publishers = Publishers(settings.publishers, settings.speaks_for)
    kinds = {user: publishers.kinds_of(user) for user in publishers}
    added = {user: numbers for user, numbers in asyncio.run(added_publishers(settings)).items() if user not in kinds}
    if json:
        print_json(added if dispensers else kinds | dict.fromkeys(added, added_kinds()))
        return
    rows = [] if dispensers else [(user, text) for user, allowed in kinds.items() for text in _rows_of(allowed)]
    rows += [(user, f"dispensation.* for {', '.join(numbers) or 'no dispenser'}") for user, numbers in added.items()]
    empty = "no login was added" if dispensers else "nobody may send anything (PMP_PUBLISHERS)"
    print_table("Publishers", ["broker user", "may send"], rows, empty=empty)


def _rows_of(allowed: Sequence[str]) -> Sequence[str]:
    """Return each kind for a pipe, where scripts search for it. A terminal gets one row, with whole families as patterns."""
    if not allowed or not sys.stdout.isatty():
        return allowed
    partial = {kind.partition(".")[0] for kind in all_kinds() if kind not in allowed}
    patterns = (kind if (family := kind.partition(".")[0]) in partial else f"{family}.*" for kind in allowed)
    return [", ".join(sorted(set(patterns)))]


@publishers_app.command
def permissions(
    *, vhost: Annotated[str, Parameter(help="The virtual host. Default: that of PMP_AMQP_URL, or pmp.")] = ""
) -> None:
    """Print the same as RabbitMQ definitions. Import them after you created the users: then RabbitMQ enforces them too.

    The user of PMP_AMQP_URL is left out, because the workers need all its permissions.
    """
    settings = site_settings()
    publishers = Publishers(settings.publishers, settings.speaks_for)
    url = settings.amqp_url.get_secret_value()
    vhost = vhost or (vhost_of(url) if url else VHOST)
    own_user = unquote(urlsplit(url).username or "")
    print_json(
        permissions_of({user: publishers.kinds_of(user) for user in publishers if user != own_user}, vhost=vhost)
    )
