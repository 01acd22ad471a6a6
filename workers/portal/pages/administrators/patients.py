"""Administrators compare patients' records, merge or separate them, and take such decisions back (rules 117 to 119)."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any, Final, NamedTuple

from starlette.exceptions import HTTPException
from starlette.responses import Response

from messages.history_report import HistoryAnswer, ListedRequest, Proposal
from messages.message import normalise_address
from messages.patient import (
    FromAdministrator,
    PatientMerged,
    PatientMergeDeclined,
    PatientMergeUndone,
    PatientMixReopened,
    PatientProposalsListed,
    PatientRejoined,
    PatientToldApart,
)
from workers.patient_report.side_by_side import side_by_side
from workers.portal.fields import Choice, Field, Text
from workers.portal.forms import Form
from workers.portal.pages.clinicians.requests import read_request
from workers.portal.pages.clinicians.search import PATIENT
from workers.portal.request_context import Visit, result_of
from workers.portal.routing import page

_TITLE: Final = "Merge or separate patients"
_KEY_DIGITS: Final = 32
"""A longer id is that of a person who was told apart already."""


class _Decision(NamedTuple):
    model: type[FromAdministrator]
    finding: str
    button: str
    notice: str


_MERGED: Final = "The records are merged. From now on this patient has one history."
_TOLD_APART: Final = "The people are told apart. From now on each has a report of their own."
_DECISIONS: Final = {
    "merge": _Decision(PatientMerged, "They are one person", "Merge the records", _MERGED),
    "decline": _Decision(
        PatientMergeDeclined, "They are two people", "Decline the merge",
        "The records stay separate. They are proposed again only if there is new evidence.",
    ),
    "merge_after_all": _Decision(PatientMerged, "They are one person after all", "Merge the records", _MERGED),
    "undo": _Decision(
        PatientMergeUndone, "They are two people after all", "Undo the merge",
        "The merge is undone. Each person has their own fills again.",
    ),
    "tell_apart": _Decision(PatientToldApart, "They are different people", "Tell them apart", _TOLD_APART),
    "close": _Decision(
        PatientMergeDeclined, "It is one person", "Close the report",
        "The report is closed. These records count as one person.",
    ),
    "corrected": _Decision(
        PatientMergeDeclined, "A pharmacy has corrected the fills", "Close as corrected",
        "The report is closed. The remaining records count as one person.",
    ),
    "reopen": _Decision(
        PatientMixReopened, "It needs another look", "Reopen the report", "The report waits for a decision again."
    ),
    "tell_apart_after_all": _Decision(
        PatientToldApart, "They are different people after all", "Tell them apart", _TOLD_APART
    ),
    "rejoin": _Decision(
        PatientRejoined, "It is one person after all", "Join the records again",
        "The records are joined again, and count as one person.",
    ),
    "moved": _Decision(PatientMerged, "One of them has moved", "Merge these records", _MERGED),
}  # fmt: skip
"""A decision that reverses another has a name of its own, so that a stale form cannot overrule a colleague."""
_TOO_LATE: Final = "Your decision was not saved, because this proposal has changed. Check what it says now."
_REFUSALS: Final = dict.fromkeys(("not_open", "not_merged", "not_closed"), _TOO_LATE) | {
    "merged": "Some of these records were merged. Undo those merges first.",
    "told_apart": "These records were told apart in another decision. Look for it under “Earlier decisions”.",
    "not_told_apart": "These records were joined again in another decision. Look for it under “Earlier decisions”.",
}
_EVIDENCE: Final = {
    "two persons in one report": "a user saw two people in one report",
    "chosen as one patient": "a user chose both as one patient",
    "one prescription": "one prescription is under both names",
}


@page("/admin/patients", "administer")
async def waiting(visit: Visit) -> Response:
    """List what waits for a decision, without names."""
    mixes, pairs = await visit.read_list("mixed_patients"), await visit.read_list("duplicate_patients")
    return visit.render("patients/waiting.html", _TITLE, mixes=mixes, pairs=pairs, evidence=_evidence)


@page("/admin/patients/decided", "administer")
async def decided(visit: Visit) -> Response:
    """List the latest decisions, or all proposals about one patient."""
    form = Form(visit, *PATIENT, button="Find decisions", name="find")
    if answer := await form.send(PatientProposalsListed):
        found: object = result_of(answer, HistoryAnswer).proposals or ()
    else:
        found = await visit.read_list("decided_proposals")
    return visit.render(
        "patients/decided.html", "Earlier decisions", form=form, found=found, is_search=answer is not None,
        back=(_TITLE, "/admin/patients"),
    )  # fmt: skip


@page("/admin/patients/{no}", "administer")
async def compare(visit: Visit) -> Response:
    """Show the records side by side, and offer the decisions that are possible now."""
    proposal = await _read(visit)
    here, possible, posted = f"/admin/patients/{proposal.no}", _possible(proposal), visit.posted.get("_form")
    forms = {name: _form(visit, name, proposal) for name in _DECISIONS if name in possible or name == posted}
    if form := forms.get(posted):
        decision = _DECISIONS[posted]
        if posted in possible:
            if await form.send(decision.model, **_subject(decision.model, proposal, form)):
                return visit.redirect(here, decision.notice)
        elif _is_second_click(visit, proposal, form):
            return visit.redirect(here, "You have decided this already.")
        else:
            form.fail(_TOO_LATE)
    return visit.render(
        "patients/compare.html",
        "Are they one person?" if proposal.kind == "merge" else "Does one report show two people?",
        proposal=proposal,
        facts=side_by_side(proposal),
        evidence=_evidence,
        reported=await _reported(visit, proposal),
        choices=[(_DECISIONS[name].finding, form) for name, form in forms.items()],
        back=(_TITLE, "/admin/patients"),
    )


async def _read(visit: Visit) -> Proposal:
    no = visit.path["no"]
    if no.isdecimal() and len(no) < 19:
        for proposal in (await visit.read(PatientProposalsListed, HistoryAnswer, only=int(no))).proposals or ():
            return proposal
    raise HTTPException(404)


async def _reported(visit: Visit, proposal: Proposal) -> list[ListedRequest]:
    """Return the requests in whose reports a user saw two people, oldest first."""
    found = []
    for fact in proposal.evidence:
        if request_id := fact.partition("two persons in one report: request ")[2]:
            with suppress(HTTPException):
                found.append(await read_request(visit, request_id))
    return sorted(found, key=lambda request: request.no)


def _possible(proposal: Proposal) -> list[str]:
    if proposal.kind == "merge":
        by_state = {"open": ["merge", "decline"], "declined": ["merge_after_all"], "merged": ["undo"]}
        return by_state.get(proposal.state, [])
    if proposal.state == "told_apart":
        can_merge = len(proposal.persons) > 2 and len({person.patient_id for person in proposal.persons} - {None}) > 1
        return [*([] if proposal.merges else ["rejoin"]), *(["moved"] if can_merge else [])]
    can_separate = len(proposal.persons) > 1 and not proposal.merges and len(proposal.patient_ids[0]) == _KEY_DIGITS
    if proposal.state == "open":
        # Closing joins records that still differ, so that must be a finding about the person.
        return (
            ["tell_apart", "close"]
            if can_separate
            else ["close", *(["corrected"] if len(proposal.persons) < 2 else [])]
        )
    return [*(["tell_apart_after_all"] if can_separate else []), *(["reopen"] if proposal.state == "declined" else [])]


def _form(visit: Visit, name: str, proposal: Proposal) -> Form:
    hint, missing = "For example, what the pharmacy told you. It is stored.", "Say how you know."
    fields: list[Field] = [Text("reason", "How do you know?", hint=hint, rows=2, errors={"missing": missing})]
    if name == "moved":  # chosen by ZIP code, because a new fill changes the order of the records
        options = {
            person.zip[:5]: f"Record {no}, ZIP code {person.zip[:5]}"
            for no, person in enumerate(proposal.persons, start=1)
            if person.patient_id
        }
        fields.insert(0, Choice("records", "Records of one person", options=options, is_multiple=True, is_sent=False))
    return Form(visit, *fields, name=name, button=_DECISIONS[name].button, errors=_REFUSALS)


def _subject(model: type[FromAdministrator], proposal: Proposal, form: Form) -> Mapping[str, Any]:
    """Return the fields by which a decision names its patients. The browser never gets their ids."""
    if "proposal" in model.model_fields:
        return {"proposal": proposal.no}
    ids: Iterable[str | None] = proposal.patient_ids
    if chosen := form.values.get("records"):
        ids = dict.fromkeys(person.patient_id for person in proposal.persons if person.zip[:5] in chosen)
    first, *others = ids
    if chosen and not others:
        form.fail("Choose two or more records that are not merged yet.", "records")
    return {"patient_id": first, "same_as": others or None}


def _is_second_click(visit: Visit, proposal: Proposal, form: Form) -> bool:
    is_own = normalise_address(proposal.decided_by or "") == normalise_address(visit.user.address)
    return is_own and proposal.reason == form.values["reason"]


def _evidence(facts: Iterable[str]) -> str:
    """Return why something was proposed. The details behind a colon are ids."""
    kinds = dict.fromkeys(fact.partition(":")[0] for fact in sorted(facts, key=str.casefold))
    text = ", ".join(_EVIDENCE.get(kind, kind) for kind in kinds) or "merged without a proposal"
    return text[0].upper() + text[1:]
