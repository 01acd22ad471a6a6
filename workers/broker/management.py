"""Ask RabbitMQ's management API.

Each request uses a short connection on a thread. ``http.client`` follows no redirects and ignores proxy variables. So the
password goes only to the named host.
"""

from __future__ import annotations

import asyncio
import base64
import http.client
import json
import ssl
from collections.abc import Mapping
from contextlib import closing
from dataclasses import dataclass, field
from typing import TypeVar
from urllib.parse import quote, unquote, urlsplit

from pydantic import TypeAdapter, ValidationError
from tenacity import stop_after_attempt

from messages.errors import BrokerAway, Misconfigured
from messages.tls import client_context, why_untrusted
from workers.broker.snapshot import (
    COUNTS,
    Alarm,
    BindingState,
    BrokerState,
    ExchangeState,
    FeatureFlag,
    PolicyState,
    QueueState,
    State,
    with_computed_policies,
)
from workers.broker.topology import Policy, Version
from workers.infrastructure.retry import retrying

TIMEOUT_SECONDS = 10.0
ANSWER_BYTES_MAX = 64 * 1024 * 1024
"""More than any virtual host of the workers can list."""
ATTEMPTS_MAX, FIRST_PAUSE_SECONDS = 4, 0.2
"""While a virtual host is created or removed, the API answers with 5xx for about a second."""

Kind = TypeVar("Kind", bound=State)


class MayNotLook(Misconfigured):
    """The management user lacks a tag or a permission."""


class _ServerError(BrokerAway):
    """The API answered with a status of 500 or more."""


class _Overview(State):
    rabbitmq_version: str
    disable_stats: bool = False

    @property
    def version(self) -> Version:
        major, minor, *_ = self.rabbitmq_version.split(".")
        return int(major), int(minor)


class _Node(State):
    name: str
    running: bool = True


class _Alarms(State):
    alarms: tuple[Alarm, ...] = ()


def vhost_of(amqp_url: str) -> str:
    """Return the virtual host of an AMQP URL, or the default one if the URL names none."""
    return unquote(urlsplit(amqp_url).path)[1:] or "/"


@dataclass(frozen=True, slots=True)
class Management:
    """The management API of a broker, for one virtual host.

    Args:
        url: ``http(s)://user:password@host:port``; the user needs the tag ``policymaker`` to see policies.
        vhost: the virtual host that carries the topology.
    """

    url: str = field(repr=False)
    vhost: str
    timeout_seconds: float = TIMEOUT_SECONDS

    async def queues(self) -> tuple[QueueState, ...]:
        """Return all queues of the virtual host. Those without statistics get the totals that the queues keep themselves."""
        path = f"queues/{quote(self.vhost, safe='')}"
        queues = await self._all(QueueState, path)
        if all(one.is_counted for one in queues):
            return queues
        totals = {
            one.name: one.model_dump(include=set(COUNTS))
            for one in await self._all(QueueState, f"{path}?disable_stats=true&enable_queue_totals=true")
            if one.is_counted
        }
        return tuple(one if one.is_counted else one.model_copy(update=totals.get(one.name)) for one in queues)

    async def snapshot(self) -> BrokerState:
        """Return the present state of the virtual host.

        Raises:
            BrokerAway: the API does not answer.
            Misconfigured: the password, the virtual host or the URL is wrong.
        """
        vhost = quote(self.vhost, safe="")
        overview = await self._overview()
        listed = BrokerState(
            version=overview.version,
            queues={queue.name: queue for queue in await self.queues()},
            exchanges={exchange.name: exchange for exchange in await self._all(ExchangeState, f"exchanges/{vhost}")},
            bindings=await self._all(BindingState, f"bindings/{vhost}"),
            policies=await self._all_or_none(PolicyState, f"policies/{vhost}"),
            operator_policies=await self._all_or_none(PolicyState, f"operator-policies/{vhost}"),
            feature_flags=await self._all_or_none(FeatureFlag, "feature-flags"),
            alarms=await self.alarms(),
            has_statistics=not overview.disable_stats,
            nodes=await self.nodes(),
            stopped_nodes=await self.list_stopped_nodes() or (),
        )
        return with_computed_policies(listed)

    async def nodes(self) -> tuple[str, ...] | None:
        """Return the names of the cluster's nodes, also of those that are down. None if this user may not list them."""
        nodes = await self._all_or_none(_Node, "nodes")
        return None if nodes is None else tuple(node.name for node in nodes)

    async def list_stopped_nodes(self) -> tuple[str, ...] | None:
        """Return the names of the nodes that are down or unreachable. None if this user may not list the nodes."""
        nodes = await self._all_or_none(_Node, "nodes")
        return None if nodes is None else tuple(sorted(node.name for node in nodes if not node.running))

    async def version(self) -> Version:
        """Return the major and minor version of the broker."""
        return (await self._overview()).version

    async def _overview(self) -> _Overview:
        return _read(TypeAdapter(_Overview), await self.ask("GET", "overview"))

    async def alarms(self) -> tuple[Alarm, ...] | None:
        """Return the present memory and disk alarms of the whole cluster."""
        try:
            answer = await self.ask("GET", "health/checks/alarms", also_ok=(503,))
        except MayNotLook:
            return None
        return _read(TypeAdapter(_Alarms), answer).alarms

    async def put_policy(self, policy: Policy, version: Version) -> None:
        """Set a policy as planned for this version.

        Raises:
            Misconfigured: the broker refuses a key, or this user may not set policies.
        """
        path = f"policies/{quote(self.vhost, safe='')}/{quote(policy.name, safe='')}"
        await self.ask("PUT", path, body=policy.body(version))

    async def _all(self, kind: type[Kind], path: str) -> tuple[Kind, ...]:
        return _read(TypeAdapter(tuple[kind, ...]), await self.ask("GET", path))  # type: ignore[valid-type]

    async def _all_or_none(self, kind: type[Kind], path: str) -> tuple[Kind, ...] | None:
        try:
            return await self._all(kind, path)
        except MayNotLook:
            return None

    async def ask(
        self,
        method: str,
        path: str,
        *,
        body: Mapping[str, object] | None = None,
        also_ok: tuple[int, ...] = (),
    ) -> bytes:
        """Send a request and return the body of the answer.

        Args:
            method: ``GET``, ``PUT``, ``POST`` or ``DELETE``.
            path: the part after ``/api/``, already quoted.
            body: sent as JSON.
            also_ok: statuses besides 2xx that count as answers.

        Raises:
            MayNotLook: 401 or 403.
            Misconfigured: 400 or 404.
            BrokerAway: no answer, or any other status. After a 5xx the request is repeated first. All requests can be repeated.
        """
        repeated = retrying(_ServerError, stop=stop_after_attempt(ATTEMPTS_MAX), first_seconds=FIRST_PAUSE_SECONDS)
        answer: bytes = await repeated(self._ask_once, method, path, body, also_ok)
        return answer

    async def _ask_once(
        self, method: str, path: str, body: Mapping[str, object] | None, also_ok: tuple[int, ...]
    ) -> bytes:
        try:
            status, answer = await asyncio.to_thread(self._exchange, method, path, body)
        except ssl.SSLCertVerificationError as error:
            raise Misconfigured(
                f"The management API shows a certificate that this machine does not trust: {why_untrusted(error)}. "
                "SSL_CERT_FILE names an authority of your own."
            ) from error
        except (OSError, http.client.HTTPException) as error:
            there = urlsplit(self.url).netloc.rpartition("@")[2]
            raise BrokerAway(f"The management API does not answer at {there} ({type(error).__name__}).") from error
        if status in also_ok or 200 <= status < 300:
            return answer
        raise _refusal(status, method, path, answer)

    def _exchange(self, method: str, path: str, body: Mapping[str, object] | None) -> tuple[int, bytes]:
        """Send one request and wait for the whole answer. Blocks the calling thread."""
        to = urlsplit(self.url)
        connection = _connection(to.scheme, to.hostname or "", to.port, self.timeout_seconds)
        login = f"{unquote(to.username or 'guest')}:{unquote(to.password or 'guest')}"
        headers = {
            "Authorization": "Basic " + base64.b64encode(login.encode()).decode(),
            "Content-Type": "application/json",
        }
        with closing(connection):
            connection.request(
                method,
                f"{to.path.rstrip('/')}/api/{path}",
                json.dumps(body) if body is not None else None,
                headers,
            )
            response = connection.getresponse()
            return response.status, response.read(ANSWER_BYTES_MAX)


def _connection(scheme: str, host: str, port: int | None, timeout_seconds: float) -> http.client.HTTPConnection:
    match scheme:
        case "http":
            return http.client.HTTPConnection(host, port or 15672, timeout=timeout_seconds)
        case "https":
            context = client_context()
            return http.client.HTTPSConnection(host, port or 15671, timeout=timeout_seconds, context=context)
        case _:
            raise Misconfigured("PMP_MANAGEMENT_URL must begin with http:// or https://.")


def _refusal(status: int, method: str, path: str, answer: bytes) -> Misconfigured | BrokerAway:
    """Return the error for an HTTP status. The path contains only names of the topology."""
    match status:
        case 401 | 403:
            return MayNotLook(f"The management user may not {method} {path}. Check its password and its tags.")
        case 404:
            return Misconfigured(f"The management API does not know {path}. Check the URL and the virtual host.")
        case 400:
            return Misconfigured(f"RabbitMQ refuses {method} {path}: {_reason(answer)}")
        case _:
            kind = _ServerError if status >= 500 else BrokerAway
            return kind(f"The management API answered {status} to {method} {path}.")


class _Refused(State):
    reason: str = "no reason given"


def _reason(answer: bytes) -> str:
    try:
        return TypeAdapter(_Refused).validate_json(answer).reason.strip()
    except ValidationError:
        return "no reason given"


T = TypeVar("T")


def _read(shape: TypeAdapter[T], answer: bytes) -> T:
    try:
        return shape.validate_json(answer)
    except ValidationError as error:
        fields = ", ".join(".".join(map(str, fault["loc"])) for fault in error.errors()[:3])
        raise Misconfigured(f"The server at PMP_MANAGEMENT_URL does not answer like RabbitMQ: {fields}.") from None
