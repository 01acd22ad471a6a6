"""`pmp topology` and `pmp publishers`: set up the queues and the users of RabbitMQ."""

import asyncio
import json as jsonlib
from collections.abc import Mapping, Sequence
from typing import Annotated
from urllib.parse import unquote, urlsplit

from cyclopts import App, Parameter

from frontends.cli.app import AsJson, DryRun, load_site_settings, require_broker_url
from frontends.cli.installers.claim import claim
from frontends.cli.installers.login_sync import sync
from frontends.cli.installers.publishers import add, load_added_publishers, password, remove, require_management_api
from frontends.cli.output import print_json, print_line, print_list, print_table
from frontends.command_support.terminal import print_stderr
from handlers.program.dates import format_count
from handlers.program.publishers import Publishers, added_kinds
from messages.message import kinds as all_kinds
from workers.broker import declare as declaring
from workers.broker.definitions import VHOST, build_permissions, list_permission_warnings, without_temporary_queues
from workers.broker.management import Management, parse_vhost
from workers.broker.routing import list_journal_only_bindings
from workers.broker.topology import Plan, plan_topology
from workers.factory import build_management_client

_COLUMNS = ("broker user", "allowed to send")

topology_app = App(
    name="topology", help="Show or create the queues, exchanges and policies that are required in RabbitMQ."
)
publishers_app = App(
    name="publishers", help="Show which broker users can send which messages. Add or remove a pharmacy's login."
)
topology_app.command(claim)
publishers_app.command(add)
publishers_app.command(password)
publishers_app.command(remove)
publishers_app.command(sync)


@topology_app.command
def show(*, json: AsJson = False) -> None:
    """Show the required queues, exchanges and policies. This command does not connect to RabbitMQ."""
    topology = plan_topology()
    if json:
        print_json(_build_topology_json(topology))
        return
    print_list("Exchanges", topology.exchanges, {"exchange": "name", "type": "kind"}, json=False)
    settings_by_policy = {policy.name: policy.settings for policy in topology.policies}
    rows = []
    for queue in topology.queues:
        bindings = [binding for binding in topology.bindings if binding.queue == queue.name]
        routes = [binding.routing_key or f"all of {binding.exchange}" for binding in bindings]
        policy = [f"{setting.key}={setting.value}" for setting in settings_by_policy.get(queue.name, ())]
        rows.append((queue.name, ", ".join(routes), ", ".join(policy)))
    print_table("Queues (quorum)", ["queue", "messages", "policy"], rows)


def _build_topology_json(topology: Plan) -> dict[str, object]:
    queues = [
        {"name": queue.name, "terminal": queue.terminal, "arguments": dict(queue.arguments)}
        for queue in topology.queues
    ]
    policies = [
        {
            "name": policy.name,
            "pattern": policy.pattern,
            "applies_to": policy.applies_to,
            "priority": policy.priority,
            "definition": {setting.key: setting.value for setting in policy.settings},
        }
        for policy in topology.policies
    ]
    return {"exchanges": topology.exchanges, "queues": queues, "bindings": topology.bindings, "policies": policies}


@topology_app.command
async def declare(
    *,
    journal: Annotated[
        bool | None,
        Parameter(
            negative="--no-journal",
            help="Whether to create the journal, which keeps a copy of all messages for 7 days for `pmp recover`. By "
            "default, only a new site gets one. Use --no-journal if RabbitMQ has no streams, as with Amazon MQ.",
        ),
    ] = None,
    dry_run: DryRun = False,
    json: AsJson = False,
) -> None:
    """Create missing queues, exchanges and policies, and update those that differ. Nothing is removed."""
    settings = load_site_settings()
    url = require_broker_url(settings)
    topology = plan_topology()
    management = build_management_client(settings)
    if management is not None:
        await _warn_of_journal_only_messages(management, topology)
    if dry_run:
        changes = await declaring.changes(management, topology, journal=journal)
    else:
        changes = await declaring.declare(url, management, topology, journal=journal)
    if json:
        print_json({"dry_run": dry_run, "changes": changes})
        return
    for change in changes:
        print_line(f"{'would ' if dry_run else ''}{change}")
    print_line(
        f"{format_count(len(changes), 'change')}." if changes else "Nothing to change: the topology is up to date."
    )


async def _warn_of_journal_only_messages(management: Management, topology: Plan) -> None:
    """Name the remedy for messages that no work queue got. No alert names it if no worker has seen the gap."""
    bindings = list_journal_only_bindings(topology, await management.list_queue_bindings())
    if queues := ", ".join(sorted({binding.queue for binding in bindings})):
        print_stderr(
            f"warning: A queue or binding was missing, so only the journal has the recent messages for {queues}. "
            "To bring them back, let the workers empty the queues afterward, stop all processes and run `pmp recover`."
        )


@topology_app.command
async def export() -> None:
    """Print RabbitMQ's definitions for a backup: its users with their password hashes, permissions, queues and policies.

    Unlike the output of `rabbitmqctl export_definitions`, this omits the temporary queues of running processes, whose
    bindings can make an import fail.
    """
    management = require_management_api(load_site_settings())
    print_json(without_temporary_queues(jsonlib.loads(await management.ask("GET", "definitions"))))


@publishers_app.command(name="list")
def list_(
    *,
    dispensers: Annotated[
        bool,
        Parameter(negative="", help="List only the logins created with `pmp publishers add`, and their dispensers."),
    ] = False,
    json: AsJson = False,
) -> None:
    """List each broker user and the message types that it is allowed to send."""
    settings = load_site_settings()
    publishers = Publishers(allowed=settings.publishers, speaks_for=settings.speaks_for)
    kinds_by_user = {user: publishers.kinds_of(user) for user in publishers}
    stored_logins = asyncio.run(load_added_publishers(settings))
    # The settings take precedence over an added login of the same name.
    dispensers_by_login = {user: numbers for user, numbers in stored_logins.items() if user not in kinds_by_user}
    if dispensers:
        _print_added_logins(dispensers_by_login, json=json)
    else:
        _print_all_publishers(kinds_by_user, dispensers_by_login, json=json)


def _print_added_logins(dispensers_by_login: Mapping[str, Sequence[str]], *, json: bool) -> None:
    if json:
        print_json(dispensers_by_login)
    else:
        print_table("Publishers", _COLUMNS, _build_login_rows(dispensers_by_login), empty="no logins have been added")


def _print_all_publishers(
    kinds_by_user: Mapping[str, Sequence[str]], dispensers_by_login: Mapping[str, Sequence[str]], *, json: bool
) -> None:
    if json:
        print_json({**kinds_by_user, **dict.fromkeys(dispensers_by_login, added_kinds())})
        return
    rows = [(user, _format_kinds(allowed_kinds)) for user, allowed_kinds in kinds_by_user.items()]
    rows += _build_login_rows(dispensers_by_login)
    print_table("Publishers", _COLUMNS, rows, empty="no broker user is allowed to send messages (PMP_PUBLISHERS)")


def _build_login_rows(dispensers_by_login: Mapping[str, Sequence[str]]) -> list[tuple[str, str]]:
    return [
        (user, f"dispensation.* for {', '.join(numbers) or 'no dispenser'}")
        for user, numbers in dispensers_by_login.items()
    ]


def _format_kinds(allowed: Sequence[str]) -> str:
    """Return the kinds, with a pattern such as ``ticket.*`` for each complete family. ``--json`` has every kind."""
    incomplete_families = {kind.partition(".")[0] for kind in all_kinds() if kind not in allowed}
    patterns = set()
    for kind in allowed:
        family = kind.partition(".")[0]
        patterns.add(kind if family in incomplete_families else f"{family}.*")
    return ", ".join(sorted(patterns))


@publishers_app.command
def permissions(
    *,
    vhost: Annotated[str, Parameter(help="The virtual host. Default: the virtual host in PMP_AMQP_URL, or pmp.")] = "",
) -> None:
    """Print the publishers' permissions as RabbitMQ definitions.

    Create the users and then import the definitions, so that RabbitMQ also enforces the permissions. The user in
    PMP_AMQP_URL is omitted, because the workers need all of its permissions.
    """
    settings = load_site_settings()
    publishers = Publishers(allowed=settings.publishers, speaks_for=settings.speaks_for)
    url = settings.amqp_url.get_secret_value()
    vhost = vhost or (parse_vhost(url) if url else VHOST)
    own_user = unquote(urlsplit(url).username or "")
    kinds_by_user = {user: publishers.kinds_of(user) for user in publishers if user != own_user}
    print_json(build_permissions(kinds_by_user, vhost=vhost))
    for user, allowed_kinds in kinds_by_user.items():
        for warning in list_permission_warnings(user, allowed_kinds, kinds_by_user):
            print_stderr(warning)
