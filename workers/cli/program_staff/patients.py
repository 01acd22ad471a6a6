"""`pmp patients`: review possible patient matches and mix-ups (rules 117 to 119).

A proposal says that two patients may be one person (a match), or that one patient may be two people (a mix-up,
``is_mix``). An
administrator compares them side by side, and decides by the proposal's number. Each decision is sent as a message.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Annotated, Final

from cyclopts import App, Parameter

from handlers.history.proposals import describe
from handlers.patients.keys import hash_id_suffix
from handlers.program.dates import format_age
from messages.errors import Permanent
from messages.history_report import Proposal
from messages.patient import (
    FromAdministrator,
    PatientMerged,
    PatientMergeDeclined,
    PatientMergeUndone,
    PatientToldApart,
)
from messages.values.typed import normalize_zip
from store.patients import proposals
from store.patients.proposals import State
from workers.cli.app import (
    EXIT_FAILURE,
    EXIT_OK,
    NO_LIMIT,
    POSITIVE,
    AsJson,
    LimitOption,
    ReasonOption,
    WrongUse,
    build_decision,
    load_site_settings,
    open_existing_store,
    require_broker_url,
)
from workers.cli.output import print_json, print_line, print_list, print_table, print_wrapped
from workers.cli.program_staff.submissions import print_reply
from workers.client import Publisher
from workers.command_support.files import APP_ID
from workers.factory import build_programme, now
from workers.patient_report.side_by_side import compare_persons

app = App(name="patients", help="List patients who may be one person. Compare them, merge them, or undo a merge.")

No = Annotated[int, Parameter(help="The number from `pmp patients list`.", validator=POSITIVE)]
Administrator = Annotated[str, Parameter(name="--as", help="Your email address as an administrator.")]

_FIELDS: Final = "no patient_id other_id evidence state found_at decided_at decided_by".split()
_TIMEOUT_SECONDS: Final = 30.0


@app.command(name="list")
async def list_(
    *,
    state: Annotated[State, Parameter(help="Only in this state. `merged` shows what can be undone.")] = "open",
    before: Annotated[int, Parameter(help="The last number of a page, to see the next one.")] = NO_LIMIT,
    most: LimitOption = 100,
    json: AsJson = False,
) -> None:
    """List the proposals without names: open ones with the likeliest first, others with the newest."""
    async with open_existing_store(load_site_settings()) as store:
        ranked_proposals = await store.read(lambda tx: proposals.load_ranked_page(tx, state, before=before, limit=most))
    current_time = now()
    print_list(
        f"Patients to compare ({state.replace('_', ' ')})",
        ranked_proposals,
        {
            "no": "no",
            "found": lambda proposal: f"{format_age(proposal.found_at, current_time)} ago",
            "question": _phrase_question,
            "evidence": lambda proposal: _format_evidence(proposal.evidence, with_details=False),
        },
        json=json,
        fields=_FIELDS,
        next_steps=["`pmp patients show NO --why …` shows the persons side by side, and records that you saw them."],
    )


@app.command
async def show(no: No, /, *, why: ReasonOption, json: AsJson = False) -> None:
    """Show the persons of a proposal side by side. This is recorded, with your reason."""
    settings = load_site_settings()
    operator_decision = build_decision(settings, why)
    policy = build_programme(settings).policy
    async with open_existing_store(settings) as store:
        proposal = await store.read(lambda tx: proposals.get(tx, no))
        if proposal is None:
            raise _build_not_found_error(no)
        await store.write(lambda tx: operator_decision.record(tx, "patients compared", f"proposal {no}"))
        comparison = await store.read(lambda tx: describe(tx, proposal, policy, now=operator_decision.now()))
    if json:
        print_json(comparison.model_dump(mode="json", exclude_none=True))
        return
    print_line(f"Proposal {no}: {_phrase_question(proposal)}")
    print_wrapped(
        f"Evidence: {_format_evidence(proposal.evidence) or 'none. An administrator merged them without a proposal'}."
    )
    additional_evidence = _format_evidence([fact for fact in comparison.evidence if fact not in proposal.evidence])
    if additional_evidence:
        print_wrapped(f"Also compared: {additional_evidence}.")
    if comparison.text:
        print_wrapped(f"The user wrote: {comparison.text}")
    if proposal.reason:
        print_wrapped(f"{proposal.state.replace('_', ' ').capitalize()} by {proposal.decided_by}: {proposal.reason}")
    print_line()
    columns = [f"person {number}" for number in range(1, len(comparison.persons) + 1)]
    print_table(
        "Side by side",
        ["", *columns, "compared"],
        _build_comparison_rows(comparison),
        empty="These persons have no fills any more.",
    )
    print_line()
    for step in _list_next_steps(comparison):
        print_wrapped(f"→ {step}")


@app.command
async def merge(
    no: No,
    /,
    *,
    zip_codes: Annotated[
        tuple[str, ...],
        Parameter(name="--zip", help="After tell-apart: a ZIP code of one person who has moved. Give two or more."),
    ] = (),
    why: ReasonOption,
    by: Administrator,
) -> int:
    """Merge the two patients of a proposal. From now on they have one history.

    Exit code 1: it was refused. The output says why.
    """
    proposal = await _load_proposal(no)
    are_options_valid = len(zip_codes) >= 2 if proposal.is_mix else not zip_codes
    if not are_options_valid:
        raise WrongUse(
            f"Only after `pmp patients tell-apart`, --zip says what to merge, at least twice. See `show {no}`."
        )
    if zip_codes:  # Each person who was told apart has the shared ID plus a suffix that is derived from the ZIP code.
        shared_id = proposal.patient_id
        patient_ids = [shared_id + hash_id_suffix(shared_id, normalize_zip(zip_code)) for zip_code in zip_codes]
    else:
        patient_ids = [proposal.patient_id, proposal.other_id]
    target_id, *other_ids = patient_ids
    fields = {"patient_id": target_id, "same_as": tuple(other_ids)}
    success_text = "Merged. `pmp patients list --state merged` shows the number with which you can undo it."
    return await _send_decision(PatientMerged, fields, why, by, success_text)


@app.command
async def decline(no: No, /, *, why: ReasonOption, by: Administrator) -> int:
    """Decline a proposal. It returns only if there is new evidence.

    Exit code 1: it was refused. The output says why.
    """
    return await _send_decision(PatientMergeDeclined, {"proposal": no}, why, by, "Declined.")


@app.command
async def undo(no: No, /, *, why: ReasonOption, by: Administrator) -> int:
    """Undo a merge. Each person gets back the fills from before.

    Exit code 1: it was refused. The output says why.
    """
    return await _send_decision(PatientMergeUndone, {"proposal": no}, why, by, "The patients are separate again.")


@app.command(name="tell-apart", alias="told-apart")
async def tell_apart(no: No, /, *, why: ReasonOption, by: Administrator) -> int:
    """Separate two persons who share a report. From now on the ZIP code, middle name and identity number tell them apart.

    Exit code 1: it was refused. The output says why.
    """
    proposal = await _load_proposal(no)
    if not proposal.is_mix:
        raise WrongUse(f"The persons of proposal {no} are separate. `pmp patients decline` keeps them separate.")
    success_text = "The persons are told apart. Each has a report of their own now."
    return await _send_decision(PatientToldApart, {"patient_id": proposal.patient_id}, why, by, success_text)


async def _load_proposal(number: int) -> proposals.Proposal:
    async with open_existing_store(load_site_settings()) as store:
        proposal = await store.read(lambda tx: proposals.get(tx, number))
    if proposal is None:
        raise _build_not_found_error(number)
    return proposal


def _build_not_found_error(number: int) -> Permanent:
    return Permanent(f"There is no proposal {number}. `pmp patients list` shows all.")


def _phrase_question(proposal: proposals.Proposal) -> str:
    return "Does one report show two persons?" if proposal.is_mix else "Are they one person?"


async def _send_decision(
    model: type[FromAdministrator], fields: Mapping[str, object], reason: str, administrator: str, success_text: str
) -> int:
    """Send the decision through RabbitMQ, as a portal does, and print what became of it."""
    try:
        message = model.model_validate({**fields, "administrator": administrator, "reason": reason})
    except ValueError:
        raise WrongUse("--why needs a reason, and --as an email address. Nothing was changed.") from None
    async with Publisher(require_broker_url(load_site_settings()), app_id=APP_ID) as publisher:
        answer = await publisher.ask(message, timeout_seconds=_TIMEOUT_SECONDS)
    if answer.status != "accepted":
        print_reply("Decision", answer)
        return EXIT_FAILURE
    print_wrapped(success_text)
    return EXIT_OK


def _format_evidence(evidence: Sequence[str], *, with_details: bool = True) -> str:
    """Return the evidence as a phrase. Details, such as a prescription's number, follow a colon."""
    phrases = sorted(evidence, key=str.casefold)
    if not with_details:
        phrases = [phrase.partition(":")[0] for phrase in phrases]
    return ", ".join(dict.fromkeys(phrases))


def _build_comparison_rows(comparison: Proposal) -> list[list[str]]:
    """Return a row for each fact that is known, with a word that says whether it is the same."""
    return [
        [attribute.name, *attribute.texts, "DIFFERENT" if attribute.verdict == "different" else attribute.verdict or ""]
        for attribute in compare_persons(comparison)
        if any(attribute.texts)
    ]


def _list_next_steps(proposal: Proposal) -> list[str]:
    number = proposal.no
    if proposal.state == "merged":
        return [f"Two persons after all: `pmp patients undo {number} --why … --as …`"]
    if proposal.state == "told_apart":
        return [f"One of them has moved: `pmp patients merge {number} --zip OLD --zip NEW --why … --as …`"]
    if proposal.kind == "tell_apart":
        undo_first = [
            f"This patient was merged. If that was wrong: `pmp patients undo {merge_number} --why … --as …`"
            for merge_number in proposal.merges
        ]
        return [
            *undo_first,
            f"Two persons: `pmp patients tell-apart {number} --why … --as …`",
            f"One person: `pmp patients decline {number} --why … --as …`",
        ]
    return [
        f"One person: `pmp patients merge {number} --why … --as …`",
        f"Two persons: `pmp patients decline {number} --why … --as …`",
    ]
