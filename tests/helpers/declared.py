"""Compare every code, result, event and reminder that a handler or a sweep produces in this process with what is declared."""

import json
import sys
import traceback
from dataclasses import replace
from functools import cache, wraps

from jsonschema import Draft202012Validator
from pydantic import ValidationError
from pydantic_core import to_json

from frontends.http_api.specifications import build_event_schema, result_type, sealed_content
from handlers import registry
from handlers.context import Context
from handlers.outcomes import Done, Refuse
from handlers.reminders import reminder_types
from messages import answer_sealing as sealing
from messages.errors import Permanent
from messages.events import SWEEP_EVENTS, _declared_by, events
from messages.message import collect_declared, kinds
from messages.problems import problems

UNCHECKED_EMAILS = {
    "account.change_decided": "It reports a decision, which stays true.",
    "administrators.digest": "It is the dated record of one morning, and no later email repeats its news.",
    "administrators.need": "It is withheld by `store/messaging/alert_order.py` once its alert has ended.",
    "conduct.reported": "Administrators learn of every complaint, even if one of them has closed it.",
    "delegate.link_decided": "It reports a decision, which stays true.",
    "registration.expired": "It reports an expiration, which stays true.",
    "review.quarter_figures": "It describes a quarter that has ended, and asks for nothing.",
    "ticket.target_missed": "Administrators learn of a missed deadline even if staff have acted since.",
}
"""The emails of scheduled jobs that are still worth sending, however long they have waited."""

undeclared: set[str] = set()
"""What the running test must fail for. Raising would not do: a worker takes an exception for a failed attempt."""
_plain: dict[str, bytes] = {}
"""The content of the sealed answers that are not checked yet."""


def watch_handlers() -> None:
    """Put the checks around all handlers, and around the sending of events."""
    for kind, handler in registry.handlers().items():
        registry.registered[kind] = watched(handler)
    publish = Context.publish

    @wraps(publish)
    def check_and_publish(context, event, facts):
        message = getattr(context, "message", None)  # a sweep has none
        check_event(message and message.kind, event, facts)
        publish(context, event, facts)

    Context.publish = check_and_publish
    notify = Context.notify

    @wraps(notify)
    def notify_and_check(context, *arguments, **options):
        notify(context, *arguments, **options)
        if not hasattr(context, "message") and _is_in_job(sys._getframe(1)):
            check_job_email(context.outgoing[-1].name, context.outgoing[-1].key)

    Context.notify = notify_and_check
    encrypt = sealing.encrypt_compact

    def remember_and_encrypt(header, text, *key, **how):
        sealed = encrypt(header, text, *key, **how)
        _plain[sealed] = text.rstrip()
        return sealed

    sealing.encrypt_compact = remember_and_encrypt


def watched(handler):
    """Return the handler with a check of each code and result that it returns or raises."""

    @wraps(handler.handle_all)
    async def handle_all(contexts):
        try:
            outcomes = await handler.handle_all(contexts)
        except Permanent as error:
            if error.code not in problems():
                undeclared.add(f"The code {error.code} has no page. Explain it in messages/problems.toml.")
            raise
        for outcome in outcomes:
            check_outcome(handler.kind, outcome)
        return outcomes

    def prepare(message, context):
        prepared = handler.prepare(message, context)
        if isinstance(prepared, Refuse):
            check_outcome(handler.kind, prepared)
        return prepared

    async def build_result(context):
        result = await handler.reply.build_result(context)
        check_outcome(handler.kind, Done(result))
        return result

    reply = handler.reply
    if reply.build_result:
        reply = replace(reply, build_result=wraps(reply.build_result)(build_result))
    checked = replace(handler, handle_all=handle_all, prepare=handler.prepare and wraps(handler.prepare)(prepare))
    return replace(checked, reply=reply)


def check_outcome(kind, outcome):
    check_code(kind, outcome.code)
    result, model = getattr(outcome, "result", None), kinds()[kind]
    if result is None:
        return
    if isinstance(outcome, Refuse):
        _check_result(kind, "refuses_with", model.refuses_with, to_json(result))
        return
    _check_result(kind, "returns", result_type(model), to_json(result))
    if content := _plain.pop(result.get("sealed"), None):
        _check_result(kind, "returns", sealed_content(model), content)


def _check_result(kind, attribute, expected, result):
    if expected is None:
        undeclared.add(f"{kind} answered with a result. Name its type in `{attribute}` of {place_of(kind)}.")
        return
    try:
        expected.model_validate_json(result, strict=True, extra="forbid")
    except ValidationError as error:
        first = error.errors()[0]
        place = f"{expected.__name__} in {expected.__module__.replace('.', '/')}.py"
        undeclared.add(f"A result of {kind} does not fit {place}: {'.'.join(map(str, first['loc']))}: {first['msg']}")


def check_code(kind, code):
    if code is not None and code not in collect_declared(kinds()[kind], "refusals"):
        undeclared.add(f"{kind} answered with the code {code}. Add it to `refusals` of {place_of(kind)}.")


def check_event(kind, event, facts):
    """Check an event of the handler of a kind, or of a sweep if there is no kind."""
    if kind is None and event not in SWEEP_EVENTS:
        undeclared.add(f"A sweep sent the event {event}. Add it to SWEEP_EVENTS in messages/events.py.")
    elif kind is not None and event not in events_of(kind):
        undeclared.add(f"{kind} sent the event {event}. Add it to `events` of {place_of(kind)}.")
    elif event in events():
        places = f"{place_of(kind)}, or in messages/events.toml" if kind else "messages/events.toml"
        for error in _validator(event).iter_errors(json.loads(json.dumps(dict(facts)))):
            undeclared.add(
                f"The event {event} does not fit its description in {places}: {error.json_path}: {error.message}"
            )


def _is_in_job(caller):
    """Return whether the product's code sends an email while a scheduled job runs, or one of that job's changes."""
    modules = [frame.f_globals["__name__"] for frame, _ in traceback.walk_stack(caller)]
    job_modules = {"handlers.sweeps", "workers.scheduler.scheduler", "workers.scheduler._cleanup_runs"}
    return modules[0].startswith("handlers.") and not job_modules.isdisjoint(modules)


def check_job_email(template, key):
    declared = reminder_types().get(template)
    if declared is None and template not in UNCHECKED_EMAILS:
        undeclared.add(
            f"A job sent {template}. Give it a check with @reminder in its feature's reminders.py, "
            "or say in UNCHECKED_EMAILS in tests/helpers/declared.py why it cannot become outdated."
        )
    elif declared is not None and not declared.key_pattern.fullmatch(key):
        undeclared.add(
            f"A job sent {template} with the key {key}, which its @reminder does not match, so it is unchecked. "
            "Pass dedup_key='OWNER:DATE' and is_per_address=False to notify, or another `key` to @reminder."
        )


def place_of(kind):
    """Return the model of a kind with its file."""
    return f"{kinds()[kind].__name__} in messages/{kinds()[kind].family}.py"


@cache
def _validator(event):
    schema = build_event_schema(events()[event]) | {"additionalProperties": False}
    return Draft202012Validator(schema, format_checker=Draft202012Validator.FORMAT_CHECKER)


def events_of(kind):
    """Return the names of the events that the handler of a message type can send."""
    return frozenset(_declared_by(kinds()[kind]))
