"""The request context of the console: read a signed-in operator's form, render a page, or redirect to one.

Templates may print only ``SafeText`` strings, which are marked as free of patient data.
"""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from typing import Final

from jinja2 import Environment
from starlette.requests import Request
from starlette.responses import HTMLResponse, RedirectResponse, Response

from frontends.console import safe_text
from frontends.console._charts import History
from frontends.console._rates import RateMeter
from frontends.console.safe_text import SafeText
from frontends.console.sessions import Session, Sessions
from frontends.server_common.templates import load_templates
from handlers.context import ProgramSettings
from handlers.operations.status_snapshot import Snapshot
from messages.values.date_display import format_time
from store.contract import Store, parse_timestamp
from store.operations.audit import Operator
from workers.broker.findings import Finding
from workers.broker.queue_depths import depths
from workers.monitoring.snapshot import BrokerCounter, SnapshotCache
from workers.operator_tools.operator_actions import Decision
from workers.operator_tools.rehearsal import Rehearsal
from workers.settings import Settings
from workers.settings.web import Right

_NUMBER_DIGITS_MAX = 18
"""A longer number might not fit the database's 64-bit integers."""
REASON_LENGTH_MAX: Final = 500
"""An operator's reason for an action is cut to this length."""
_KEPT_FIELDS: Final = ("part", "on", "why")
"""The form fields whose entries outlast a redirect: a job, its run date and the reason."""
_PREVIEW_BUTTONS: Final = ("rehearse", "audience")
PAGES: Final = {
    "/": "Overview",
    "/failures": "Dead letters",
    "/messages": "Messages",
    "/outgoing": "Outbox",
    "/reporting": "Pharmacy reporting",
    "/schedule": "Scheduled jobs",
    "/broker": "RabbitMQ",
    "/actions": "Operator actions",
}
_FILTERS: Final[Mapping[str, Callable[..., object]]] = {
    "name": SafeText,  # The name of a component or a sender, and never a value from a message.
    "words": safe_text.sentence,
    "address": safe_text.address,
    "kind": safe_text.kind,
    "identifier": safe_text.identifier,
    "number": safe_text.number,
    "capped": safe_text.capped_number,
    "counted": safe_text.pluralize,
    "span": safe_text.duration,
    "exactly": safe_text.exact_time,
    "short_date": safe_text.short_date,
    "state_label": safe_text.state_label,
    "moment": parse_timestamp,
}
"""Templates get raw rows, and declare with a filter what each string is. A string without a filter raises an error."""


@dataclass(frozen=True, slots=True)
class TrialResult:
    """The result of replaying one dead letter as a trial."""

    text: SafeText
    is_good: bool
    """Whether the message succeeded."""
    why: str = ""
    """The operator's reason, which the form offers again for the full replay."""


@dataclass(frozen=True, slots=True)
class BrokerCheck:
    """The findings of `pmp doctor` about RabbitMQ, the worst first."""

    at: datetime
    findings: Sequence[Finding]


@dataclass(slots=True)
class ConsoleState:
    """The state that all pages of the console share."""

    store: Store
    settings: Settings
    programme: ProgramSettings
    clock: Callable[[], datetime]
    snapshots: SnapshotCache
    """The cached state of the database and the operator alerts."""
    sessions: Sessions
    rehearse: Callable[[Sequence[int]], Awaitable[Rehearsal]]
    """Replays the dead letters with these numbers as a dry run."""
    rehearsals: dict[str, Rehearsal] = field(default_factory=dict)
    """The last dry run of each cause."""
    tries: dict[str, TrialResult] = field(default_factory=dict)
    """The last trial replay of each cause."""
    examined: BrokerCheck | None = None
    """The last check of RabbitMQ."""
    last_step_at: dict[str, datetime] = field(default_factory=dict, init=False)
    """When each cause last had a dry run or a trial replay."""
    templates: Environment = field(init=False)
    broker: BrokerCounter = field(init=False)
    charts: dict[tuple[str, str], tuple[datetime, History]] = field(default_factory=dict, init=False)
    """The data for the charts of each queue and period, with the time at which it was loaded."""
    rates: RateMeter = field(default_factory=RateMeter, init=False)
    _tasks: set[asyncio.Task[None]] = field(default_factory=set)

    def __post_init__(self) -> None:
        self.templates = load_templates("frontends.console", _FILTERS, safe_text.finalize)
        self.templates.globals["programme_name"] = SafeText(self.settings.programme_name)
        url = self.settings.amqp_url.get_secret_value()
        # The management API is left out, because its failure would look like RabbitMQ's.
        self.broker = BrokerCounter(partial(depths, url, None) if url else None)

    @property
    def cookie(self) -> str:
        """Return the name of the cookie. Browsers accept this prefix only over TLS, and never for a whole domain."""
        return "__Host-pmp" if self.is_encrypted else "pmp"

    @property
    def is_encrypted(self) -> bool:
        """Return whether browsers reach the console over TLS."""
        return self.settings.console_url.startswith("https:")

    def in_background(self, work: Coroutine[None, None, None]) -> None:
        """Run work that takes longer than a person wants to wait for a page."""
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def finished(self) -> None:
        """Wait for the work in the background."""
        await asyncio.gather(*self._tasks)


@dataclass(slots=True)
class ConsoleContext:
    """A request, its operator and its form."""

    site: ConsoleState
    request: Request
    session: Session
    form: Mapping[str, list[str]] = field(default_factory=dict)

    @property
    def now(self) -> datetime:
        """Return the current time."""
        return self.site.clock()

    def may(self, right: Right) -> bool:
        """Return whether the operator has a permission."""
        return right in self.session.rights

    def field(self, name: str) -> str:
        """Return the first value of a form field, or an empty string."""
        return next(iter(self.form.get(name, ())), "").strip()

    def numbers(self, name: str) -> list[int]:
        """Return all values of a form field that are numbers."""
        values = self.form.get(name, ())
        return [
            int(value) for value in values if value.isascii() and value.isdigit() and len(value) <= _NUMBER_DIGITS_MAX
        ]

    def decision(self) -> Decision | None:
        """Return the operator and their reason for the audit trail, or None if the form has no reason."""
        reason = self.field("why")[:REASON_LENGTH_MAX]
        operator = Operator(
            name=self.session.operator, audit_keys=self.site.settings.keys_of_audit(), system_user="console"
        )
        return Decision(operator, reason, self.site.clock) if reason else None

    def at(self, moment: datetime) -> SafeText:
        """Format a timestamp in the program's time zone."""
        return safe_text.short_time(moment, self.now, self.site.programme.policy.zone)

    def ago(self, moment: datetime | None) -> SafeText:
        """Format the time that has passed since a timestamp."""
        return safe_text.ago(moment, self.now)

    async def page(self, template: str, title: str, *, status: int = 200, **facts: object) -> Response:
        """Render a template inside the console's layout. Additional keywords become template variables."""
        snapshot = await self.site.snapshots.latest()
        zone = self.site.programme.policy.zone  # The time zone of the state's monitoring program.
        flash_message = self.session.said
        entries = {name: SafeText(self.session.entries.get(name, "")) for name in _KEPT_FIELDS}
        # A page's automatic refresh sends X-Refresh. It must not use up a message that is meant for the next page.
        if "x-refresh" not in self.request.headers:
            self.session.said = None
            self.session.entries = {}
        text = self.site.templates.get_template(f"{template}.html").render(
            title=safe_text.sentence(title),
            pages=PAGES,
            shown_pauses=SafeText(" ".join(pause.id for pause in snapshot.pauses)),  # Resume ends only one of these.
            badges=_build_navigation_badges(snapshot),
            current_path=self.request.url.path,
            flash_message=flash_message,
            entries=entries,
            is_refusal=self.session.is_refusal,
            is_refreshable=self.request.method == "GET" and status != 404,  # A refresh loads the same URL with GET.
            operator=safe_text.sentence(self.session.operator),
            checked_at=SafeText(format_time(self.now.astimezone(zone), seconds=True)),
            at=self.at,
            ago=self.ago,
            zone=zone,
            may_act=self.may("act"),  # The permission to change something.
            may_reveal=self.may("reveal"),  # The permission to see the content of a failed message.
            **facts,
        )
        return HTMLResponse(text, status)

    def redirect(self, path: str, message: str, *, is_refusal: bool = False) -> Response:
        """Redirect to a page that shows a flash message. Reloading that page does not repeat the action."""
        self.session.said = safe_text.sentence(message)
        self.session.is_refusal = is_refusal
        self.session.entries = {name: self.field(name) for name in _KEPT_FIELDS}
        if not is_refusal and self.field("do") not in _PREVIEW_BUTTONS:
            del self.session.entries["why"]  # The reason has been used, and the next action needs its own.
        self.site.snapshots.forget()  # The action may have changed the database.
        return RedirectResponse(path, 303)

    def refuse(self, path: str, why: str = "No changes were made. Please enter a reason.") -> Response:
        """Redirect to a page with an error message that explains why nothing was done."""
        return self.redirect(path, why, is_refusal=True)


def _build_navigation_badges(snapshot: Snapshot) -> dict[str, SafeText]:
    """Return the number of messages that need an operator, by the path of their page. A page with none has no badge."""
    held_states = {alert.about for alert in snapshot.alerts if alert.name == "mail_held"}
    is_mail_stalled = any(alert.name == "mail_stands_still" for alert in snapshot.alerts)
    outgoing = sum(
        group.count
        for group in snapshot.status.outbox
        if group.state in held_states or (is_mail_stalled and group.channel == "mail" and group.state == "due")
    )
    badges = {}
    if dead_letters := sum(cause.count for cause in snapshot.status.causes):
        badges["/failures"] = safe_text.number(dead_letters)
    if outgoing:
        badges["/outgoing"] = safe_text.capped_number(outgoing)
    return badges
