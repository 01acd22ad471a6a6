"""A client for RabbitMQ's management API. ``BrokerAway`` means that it is temporarily unavailable."""

import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from urllib.parse import SplitResult, quote, unquote, urlsplit

import httpx2
from pydantic import JsonValue, TypeAdapter, ValidationError
from tenacity import stop_after_attempt

from messages.errors import BrokerAway, Misconfigured
from messages.http_client import create_direct_client
from messages.tls import explain_certificate_error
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
    select_queue_bindings,
    with_computed_policies,
)
from workers.broker.topology import Binding, Policy, Version
from workers.infrastructure.retry import retrying

TIMEOUT_SECONDS = 10.0
ATTEMPTS_MAX = 7
"""The API answers with 5xx for about a second while a virtual host is created or removed, and for several seconds after
RabbitMQ 4 has started on a busy machine. The pauses between seven attempts add up to about 11 seconds."""
FIRST_PAUSE_SECONDS = 0.2
_DEFAULT_PORTS = {"http": 15672, "https": 15671}
"""RabbitMQ's own ports, which apply to a URL without a port."""
_REASON_END_LENGTH = 250
"""A long reason repeats the rejected value between the error and its cause, so only its two ends are shown."""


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


class _User(State):
    name: str
    password_hash: str | None = None
    hashing_algorithm: str | None = None


class _Permission(State):
    user: str
    vhost: str
    configure: str = ""
    read: str = ""


class _UserDefinitions(State):
    users: tuple[_User, ...]
    permissions: tuple[_Permission, ...] = ()
    topic_permissions: tuple[_Permission, ...] = ()


def parse_vhost(amqp_url: str) -> str:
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
        queues = await self._get_list(QueueState, path)
        if all(queue.is_counted for queue in queues):  # Every queue came with its message counts.
            return queues
        with_totals = await self._get_list(QueueState, f"{path}?disable_stats=true&enable_queue_totals=true")
        totals = {queue.name: queue.model_dump(include=set(COUNTS)) for queue in with_totals if queue.is_counted}
        return tuple(queue if queue.is_counted else queue.model_copy(update=totals.get(queue.name)) for queue in queues)

    async def read_policy_names(self) -> dict[str, str]:
        """Return the name of the policy of each queue that reports one. Unlike the statistics, these names do not lag."""
        queues = await self._get_list(QueueState, f"queues/{quote(self.vhost, safe='')}?disable_stats=true")
        return {queue.name: queue.policy for queue in queues if queue.policy}

    async def snapshot(self) -> BrokerState:
        """Return the current state of the virtual host.

        Raises:
            BrokerAway: the API does not answer.
            Misconfigured: the password, the virtual host or the URL is wrong.
        """
        vhost = quote(self.vhost, safe="")
        overview = await self._get_overview()
        state = BrokerState(
            version=overview.version,
            queues={queue.name: queue for queue in await self.queues()},
            exchanges={
                exchange.name: exchange for exchange in await self._get_list(ExchangeState, f"exchanges/{vhost}")
            },
            bindings=await self._get_list(BindingState, f"bindings/{vhost}"),
            policies=await self._get_list_if_permitted(PolicyState, f"policies/{vhost}"),
            operator_policies=await self._get_list_if_permitted(PolicyState, f"operator-policies/{vhost}"),
            feature_flags=await self._get_list_if_permitted(FeatureFlag, "feature-flags"),
            alarms=await self.alarms(),
            has_statistics=not overview.disable_stats,
            nodes=await self.nodes(),
            stopped_nodes=await self.list_stopped_nodes() or (),
        )
        # For a queue without statistics, the effective policy is computed from the lists of policies.
        return with_computed_policies(state)

    async def list_queue_bindings(self) -> frozenset[Binding]:
        """Return the bindings that lead to queues. Unlike the statistics, they do not lag."""
        return select_queue_bindings(await self._get_list(BindingState, f"bindings/{quote(self.vhost, safe='')}"))

    async def nodes(self) -> tuple[str, ...] | None:
        """Return the names of the cluster's nodes, also of those that are down. None if this user may not list them."""
        nodes = await self._get_list_if_permitted(_Node, "nodes")
        return None if nodes is None else tuple(node.name for node in nodes)

    async def list_stopped_nodes(self) -> tuple[str, ...] | None:
        """Return the names of the nodes that are down or unreachable. None if this user may not list the nodes."""
        nodes = await self._get_list_if_permitted(_Node, "nodes")
        return None if nodes is None else tuple(sorted(node.name for node in nodes if not node.running))

    async def version(self) -> Version:
        """Return the major and minor version of the broker."""
        return (await self._get_overview()).version

    async def _get_overview(self) -> _Overview:
        return _parse_response(TypeAdapter(_Overview), await self.ask("GET", "overview"))

    async def alarms(self) -> tuple[Alarm, ...] | None:
        """Return the current memory and disk alarms of the whole cluster."""
        try:
            answer = await self.ask("GET", "health/checks/alarms")
        except MayNotLook:
            return None
        return _parse_response(TypeAdapter(_Alarms), answer).alarms

    async def read_user_definitions(self) -> _UserDefinitions:
        """Return all users and their permissions. From RabbitMQ 4.4 on, only the definitions have the password hashes."""
        return _parse_response(TypeAdapter(_UserDefinitions), await self.ask("GET", "definitions"))

    async def put_policy(self, policy: Policy, version: Version) -> None:
        """Set a policy as planned for this version.

        Raises:
            Misconfigured: the broker refuses a key, or this user may not set policies.
        """
        path = f"policies/{quote(self.vhost, safe='')}/{quote(policy.name, safe='')}"
        await self.ask("PUT", path, body=policy.body(version))

    async def _get_list[Kind: State](self, model: type[Kind], path: str) -> tuple[Kind, ...]:
        return _parse_response(TypeAdapter(tuple[model, ...]), await self.ask("GET", path))  # type: ignore[valid-type]

    async def _get_list_if_permitted[Kind: State](self, model: type[Kind], path: str) -> tuple[Kind, ...] | None:
        try:
            return await self._get_list(model, path)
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
        with_retries = retrying(_ServerError, stop=stop_after_attempt(ATTEMPTS_MAX), first_seconds=FIRST_PAUSE_SECONDS)
        response: bytes = await with_retries(self._ask_once, method, path, body, also_ok)
        return response

    async def _ask_once(
        self, method: str, path: str, body: Mapping[str, object] | None, also_ok: tuple[int, ...]
    ) -> bytes:
        try:
            response = await self._send_request(method, path, body)
        except (OSError, httpx2.HTTPError) as error:
            if cause := explain_certificate_error(error):
                raise Misconfigured(
                    f"This machine does not trust the management API's certificate: {cause}. "
                    "To use your own certificate authority, set SSL_CERT_FILE."
                ) from error
            raise BrokerAway(_describe_silence(self.url, error)) from error
        if response.is_success or response.status_code in also_ok or _reports_alarms(response):
            return response.content
        raise _build_status_error(response.status_code, method, path, response.content)

    async def _send_request(self, method: str, path: str, body: Mapping[str, object] | None) -> httpx2.Response:
        url = urlsplit(self.url)
        if url.scheme not in _DEFAULT_PORTS:
            raise Misconfigured("PMP_MANAGEMENT_URL must begin with http:// or https://.")
        login = unquote(url.username or "guest"), unquote(url.password or "guest")
        api_url = f"{url.scheme}://{_format_address(url)}{url.path.rstrip('/')}/api/{path}"
        async with create_direct_client(self.timeout_seconds) as client:
            return await client.request(
                method, api_url, json=body, auth=login, headers={"Content-Type": "application/json"}
            )


def _format_address(url: SplitResult) -> str:
    """Return the host and the port, without the login."""
    address = url.netloc.rpartition("@")[2]
    return address if url.port else f"{address.removesuffix(':')}:{_DEFAULT_PORTS[url.scheme]}"


def _reports_alarms(response: httpx2.Response) -> bool:
    """Return whether this is RabbitMQ's list of alarms. It has the same status as the error page of a load balancer."""
    return response.status_code == 503 and b'"alarms":' in response.content


def _describe_silence(management_url: str, error: Exception) -> str:
    """Return the error text for an API that does not respond. It names the port that was tried, but not the login."""
    url = urlsplit(management_url)
    advice = ""
    if url.port is None:
        advice = " PMP_MANAGEMENT_URL names no port. If your provider uses the usual port of HTTPS, add :443."
    return f"The management API is not responding at {_format_address(url)} ({type(error).__name__}).{advice}"


def _build_status_error(status: int, method: str, path: str, response: bytes) -> Misconfigured | BrokerAway:
    """Return the error for an HTTP status. The path contains only names of the topology."""
    reason = _parse_reason(response)
    explanation = f" RabbitMQ reported: {reason}" if reason else ""
    match status:
        case 401 | 403:
            return MayNotLook(
                f"The management user does not have permission to {method} {path}. Check its password and tags, "
                f"and restart this process if the password has changed.{explanation}"
            )
        case 404:
            return Misconfigured(
                f"The management API could not find {path}. Check the URL and the virtual host.{explanation}"
            )
        case 400:
            return Misconfigured(f"RabbitMQ rejected {method} {path}: {reason or 'no reason given'}")
        case _:
            error_type = _ServerError if status >= 500 else BrokerAway
            return error_type(f"The management API returned {status} for {method} {path}.{explanation}")


class _ErrorResponse(State):
    error: JsonValue = None
    reason: JsonValue = None


def _parse_reason(response: bytes) -> str:
    """Return the reason in an error response, or an empty string. RabbitMQ sends some reasons as lists or objects."""
    try:
        parsed = TypeAdapter(_ErrorResponse).validate_json(response)
    except ValidationError:
        return ""
    reason = parsed.reason or parsed.error or ""
    text = reason.strip() if isinstance(reason, str) else json.dumps(reason)
    if len(text) <= 2 * _REASON_END_LENGTH:
        return text
    return f"{text[:_REASON_END_LENGTH]} … {text[-_REASON_END_LENGTH:]}"


def _parse_response[T](adapter: TypeAdapter[T], response: bytes) -> T:
    try:
        return adapter.validate_json(response)
    except ValidationError as error:
        locations = [issue["loc"] for issue in error.errors()[:3]]
        fields = ", ".join(".".join(map(str, location)) for location in locations) or "it has another format"
        raise Misconfigured(
            f"The server at PMP_MANAGEMENT_URL did not return a valid RabbitMQ response: {fields}."
        ) from None
