"""Write the planned topology as RabbitMQ definitions. A broker imports them at its start or through its management API.

``python -m workers.broker.definitions FOLDER`` writes the files of ``deploy/rabbitmq``. Every version from 3.10 accepts the base.
A newer broker also imports the overlays up to its version. The files contain no users, because users have password hashes.
A broker that imports definitions creates no default user.
"""

import json
import re
import sys
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from workers.broker.permission_patterns import build_kind_pattern, build_queue_pattern
from workers.broker.topology import EVENTS, INBOUND, OLDEST_VERSION, Binding, Plan, Policy, Version, plan_topology

CANARY_PREFIX = "pmp.doctor."
"""The prefix of the test queues of `pmp doctor` and of the database marker. The workers' user may declare only such names."""

CANARY_KEY_PREFIX = "doctor.canary."
"""Routing keys of test messages. No message type begins with ``doctor``, so no worker receives them."""

NOTHING = "^$"
"""The permission pattern that allows nothing."""


type Json = str | int | bool | list["Json"] | dict[str, "Json"]

VHOST = "pmp"
"""The virtual host in the files. An import into one virtual host ignores it."""


def definitions(topology: Plan, broker_version: Version) -> dict[str, Json]:
    """Return the definitions that a broker of this version must import. The version decides which keys the policies have."""
    return {
        "vhosts": [{"name": VHOST}],
        "exchanges": [
            _define_durable(exchange.name, type=exchange.kind, internal=False) for exchange in topology.exchanges
        ],
        "queues": [_define_durable(queue.name, arguments={**queue.arguments}) for queue in topology.queues],
        "bindings": [_define_binding(binding) for binding in topology.bindings],
        "policies": [_define_policy(policy, broker_version) for policy in topology.policies],
    }


def overlay(topology: Plan, broker_version: Version) -> dict[str, Json]:
    """Return the policies that have more keys in this version. They replace those of the base."""
    return {
        "policies": [
            _define_policy(policy, broker_version)
            for policy in topology.policies
            if policy.definition(broker_version) != policy.definition(OLDEST_VERSION)
        ]
    }


def files(topology: Plan) -> Mapping[str, str]:
    """Return the text of each definitions file by its name. The names sort in the order of import."""
    versions = {setting.since for policy in topology.policies for setting in policy.settings} - {OLDEST_VERSION}
    content_by_name = {"definitions-base.json": definitions(topology, OLDEST_VERSION)}
    content_by_name |= {
        f"overlay-{major}.{minor}.json": overlay(topology, (major, minor)) for major, minor in sorted(versions)
    }
    return {name: json.dumps(content, indent=2) + "\n" for name, content in content_by_name.items()}


def _define_durable(name: str, **extra_fields: Json) -> Json:
    common_fields: dict[str, Json] = {
        "name": name,
        "vhost": VHOST,
        "durable": True,
        "auto_delete": False,
        "arguments": {},
    }
    return common_fields | extra_fields


def _define_binding(binding: Binding) -> Json:
    return {
        "source": binding.exchange,
        "vhost": VHOST,
        "destination": binding.queue,
        "destination_type": "queue",
        "routing_key": binding.routing_key,
        "arguments": {},
    }


def _define_policy(policy: Policy, version: Version) -> Json:
    return {"name": policy.name, "vhost": VHOST} | policy.body(version)


def build_permissions(publishers: Mapping[str, Iterable[str]], *, vhost: str) -> dict[str, Json]:
    """Return the permissions that let each broker user publish its kinds of message (rule 61).

    Each user may also have its own queues, for replies and events. To bind one, it must write to the queue and read the exchange.
    A user that only reports for pharmacies may not read events, because they concern other people's accounts.
    """
    permissions: list[Json] = []
    topic_permissions: list[Json] = []
    for user, allowed_kinds in publishers.items():
        kinds = sorted(allowed_kinds)
        own_queues = build_queue_pattern(user, publishers).text
        is_pharmacy_sender = all(kind.startswith("dispensation.") for kind in kinds)
        permissions.append(
            {
                "user": user,
                "vhost": vhost,
                "configure": own_queues,
                "write": f"^{re.escape(INBOUND)}$|{own_queues}",
                "read": own_queues if is_pharmacy_sender else f"^{re.escape(EVENTS)}$|{own_queues}",
            }
        )
        routing_keys = build_kind_pattern(user, kinds).text
        topic_permissions.append(
            {"user": user, "vhost": vhost, "exchange": INBOUND, "write": routing_keys, "read": NOTHING}
        )
    return {"permissions": permissions, "topic_permissions": topic_permissions}


def list_permission_warnings(user: str, kinds: Iterable[str], users: Iterable[str]) -> list[str]:
    """Return a sentence for each of a user's permissions that ``build_permissions`` cannot make exact."""
    patterns = (build_kind_pattern(user, kinds), build_queue_pattern(user, users))
    return [pattern.warning for pattern in patterns if pattern.warning]


def without_temporary_queues(exported: Mapping[str, Any]) -> dict[str, Any]:
    """Return exported definitions without the queues that belong to a connection, and without their bindings.

    RabbitMQ 4.0 exports the bindings of exclusive queues but not those queues, and then refuses to import its own file.
    """
    queues = [
        queue
        for queue in exported["queues"]
        if queue["durable"] and not queue["auto_delete"] and not queue["name"].startswith(("amq.", CANARY_PREFIX))
    ]
    kept = {(queue["vhost"], queue["name"]) for queue in queues}
    bindings = [
        binding
        for binding in exported["bindings"]
        if binding["destination_type"] != "queue" or (binding["vhost"], binding["destination"]) in kept
    ]
    return {**exported, "queues": queues, "bindings": bindings}


def main(folder: str) -> None:
    """Write every definitions file into a folder."""
    for name, text in files(plan_topology()).items():
        (Path(folder) / name).write_text(text, encoding="utf-8")


if __name__ == "__main__":
    main(sys.argv[1])
