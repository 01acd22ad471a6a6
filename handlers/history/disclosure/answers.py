"""Build the encrypted reply to a request, and store an exact copy of it (rules 108–112).

A handler stores the reply as a copy, which is encrypted with the site's report keys. After the commit, that copy is sealed:
encrypted to the public key in the request (its ``answer_key``), so that only the client that asked can read it.
"""

import json
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import lru_cache
from typing import Any

from joserfc.jwk import ECKey
from pydantic import JsonValue

from handlers.context import HandlerContext
from handlers.history.contents.pharmacies import UNNAMED_PREFIX
from handlers.history.contents.visibility import refuse_treatment_programs
from handlers.history.disclosure.copies import encrypt_copy, open_copy
from handlers.outcomes import Done, Refuse
from handlers.patients.views import record_listed_persons
from messages.answer_sealing import read_public_key, seal
from messages.errors import Invalid, Misconfigured
from messages.history import AnswerKey
from messages.history_report import AnswerOutcome, HistoryAnswer
from store.history import releases, requests
from store.history.requests import ReportCopy, Request


@lru_cache(maxsize=256)  # A key is read when it is checked, and again for the reply.
def validate_reply_key(answer_key: AnswerKey) -> ECKey:
    """Return the key to which the answer is encrypted.

    Raises:
        Refuse: The key is not a point on the elliptic curve.
    """
    try:
        return read_public_key(answer_key.model_dump())
    except Invalid as error:
        raise Refuse("not_valid", error.text, field="answer_key") from None


async def store_reply(
    context: HandlerContext[Any], request_id: str, outcome: AnswerOutcome, *, record: str = "", **content: Any
) -> Done:
    """Store the reply. It is sent after the commit, and only the client that asked can decrypt it.

    ``record`` tells the audit trail whose data the reply contains. ``content`` has additional fields of ``HistoryAnswer``.
    """
    reply = HistoryAnswer(message_id=context.envelope.own_id, request_id=request_id, outcome=outcome, **content)
    return await _store_copy(context, request_id, reply.model_dump_json(exclude_none=True), record)


async def store_repeated_reply(
    context: HandlerContext[Any], request: Request, *, is_unchanged: bool = False, report_id: str | None = None
) -> Done:
    """Answer a message that repeats a request with a saved reply.

    The reply is the one with ``report_id``. Without an ID, it is the first one that has a report, or else the last one. It gets
    this message's ``message_id``, unless ``is_unchanged`` is set.
    """
    copies = await requests.copies(context.tx, request.request_id)
    if not copies:
        raise Refuse("not_answered", "The results of this request are not available yet.", field="request_id")
    keys = context.programme.report_keys
    reply_json = _open_first_report(copies, keys) if report_id is None else _open_report(copies, keys, report_id)
    saved_reply = json.loads(reply_json)
    if request.audience == "investigator" and context.message.requester == request.requester_id:
        _check_saved_candidates(saved_reply)
        await _check_saved_pharmacies(context, saved_reply)
    await record_listed_persons(context, request, request.persons, _collect_list_numbers(saved_reply))
    if not is_unchanged:
        reply = saved_reply | {"message_id": context.envelope.own_id}
        reply_json = json.dumps(reply, ensure_ascii=False, separators=(",", ":"))
    return await _store_copy(context, request.request_id, reply_json, request.record)


def _collect_list_numbers(reply: Mapping[str, Any]) -> set[int]:
    """Return the numbers of the candidates and similar persons in a saved reply. Early releases did not number the latter."""
    similar_persons = reply.get("report", {}).get("patient", {}).get("similar", ())
    return {person["no"] for person in (*reply.get("persons", ()), *similar_persons) if "no" in person}


def _check_saved_candidates(reply: Mapping[str, Any]) -> None:
    """Refuse a saved list of candidates. It does not say which records it came from, and they may be hidden by now (rule 98)."""
    if reply.get("persons"):
        text = "This request has no saved report. Retrieve the report again to get the current search results."
        raise Refuse("report_unknown", text, field="request_id")


async def _check_saved_pharmacies(context: HandlerContext[Any], reply: Mapping[str, Any]) -> None:
    """Refuse a saved report with the fills of a pharmacy that was registered as a treatment program only later (rule 98)."""
    pharmacies = reply.get("report", {}).get("pharmacies", ())
    numbers = set(map(_read_pharmacy_number, pharmacies))
    text = "This saved report is no longer available to law enforcement. Please submit a new request (rule 98)."
    await refuse_treatment_programs(context.tx, numbers, text, field="request_id")


def _read_pharmacy_number(pharmacy: Mapping[str, str]) -> str:
    """Return the number under which a saved report's pharmacy has its records. A retail one may share its NPI with a program."""
    # An unregistered pharmacy that has reported no details has its number only in its name.
    return (
        pharmacy.get("dea")
        or pharmacy.get("npi")
        or pharmacy.get("ncpdp")
        or pharmacy["name"].removeprefix(UNNAMED_PREFIX)
    )


async def stored_answers(context: HandlerContext[Any], request: Request) -> list[dict[str, Any]]:
    """Return the answers to a request that can still be opened, oldest first."""
    replies = []
    for copy in await requests.copies(context.tx, request.request_id):
        with suppress(Misconfigured):
            replies.append(json.loads(open_copy(copy, context.programme.report_keys)))
    return replies


async def find_saved_report_patients(
    context: HandlerContext[Any], request: Request, report_id: str | None
) -> Sequence[str]:
    """Return the patients in a saved report, by default the request's first. The user may have added others to a later one."""
    all_ids = await releases.patients(context.tx, request.request_id)
    if request.subject or len(all_ids) <= 1:
        return all_ids
    for seq, copy in (await requests.load_copies_by_seq(context.tx, request.request_id)).items():
        with suppress(Misconfigured):
            report = json.loads(open_copy(copy, context.programme.report_keys)).get("report")
            if report and report_id in (None, report["report_id"]):
                return await releases.load_reply_patients(context.tx, request.request_id, seq=seq) or all_ids
    return all_ids


def _open_first_report(copies: Sequence[ReportCopy], keys: Mapping[str, bytes]) -> str:
    """Return the first reply that has a report, or else the last reply.

    A copy that cannot be decrypted may have the first report, so no later reply is returned in its place.
    """
    reply_json = ""
    for copy in copies:
        try:
            reply_json = open_copy(copy, keys)
        except Misconfigured:
            raise _explain_unreadable_copy(copy) from None
        if json.loads(reply_json).get("report"):
            break
    return reply_json


def _open_report(copies: Sequence[ReportCopy], keys: Mapping[str, bytes], report_id: str) -> str:
    """Return the reply that has this report."""
    refusal = Refuse("report_unknown", "This request does not have a report with this ID.", field="report_id")
    for copy in copies:
        try:
            reply_json = open_copy(copy, keys)
        except Misconfigured:
            refusal = _explain_unreadable_copy(copy)  # This copy may be the requested one.
            continue
        report = json.loads(reply_json).get("report")
        if report and report["report_id"] == report_id:
            return reply_json
    raise refusal


def _explain_unreadable_copy(copy: ReportCopy) -> Refuse:
    if not copy.key_id:
        return Refuse(
            "report_erased", "The saved report was deleted at the end of its retention period.", field="request_id"
        )
    text = (
        f"The saved report cannot be decrypted because the key {copy.key_id} is missing or incorrect. "
        "Please contact the system administrator."
    )
    return Refuse("report_key_missing", text, field="request_id")


async def _store_copy(context: HandlerContext[Any], request_id: str, reply_json: str, record: str) -> Done:
    copy = encrypt_copy(reply_json, request_id, context.programme.report_keys, now=context.now)
    await requests.store_copy(context.tx, copy, seq=context.seq)
    return Done(record=record)


async def sealed_answer(context: HandlerContext[Any]) -> Mapping[str, JsonValue]:
    """Return the stored answer to a message, encrypted to its key. A repeated message gets the same one (rule 110)."""
    copy = await requests.load_message_copy(context.tx, context.seq)
    assert copy is not None, "the handler stored it"
    reply_json = open_copy(copy, context.programme.report_keys)
    return {"request_id": copy.request_id, "sealed": seal(reply_json, validate_reply_key(context.message.answer_key))}
