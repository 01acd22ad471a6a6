"""`pmp patients`: which patients may be one person, and which one may be two (rules 117 to 119).

An administrator sees the persons side by side, and decides by the number of the proposal. Each decision is sent as a message.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Annotated, Final

from cyclopts import App, Parameter

from handlers.history.proposals import describe
from handlers.patients.keys import hash_id_suffix
from messages.errors import Permanent
from messages.history_report import Proposal
from messages.patient import (
    FromAdministrator,
    PatientMerged,
    PatientMergeDeclined,
    PatientMergeUndone,
    PatientToldApart,
)
from messages.values.typed import plain_zip
from store.patients import proposals
from store.patients.proposals import State
from workers.cli.app import (
    AT_FAULT,
    EVERYTHING,
    GOOD,
    POSITIVE,
    AsJson,
    Most,
    Why,
    WrongUse,
    broker_url,
    decision,
    existing_store,
    site_settings,
)
from workers.cli.output import age, print_json, print_list, print_table, say, say_folded
from workers.cli.program_staff.submissions import show_answer
from workers.client import Publisher
from workers.command_support.files import APP_ID
from workers.factory import now, programme_of
from workers.patient_report.side_by_side import side_by_side

app = App(name="patients", help="List patients who may be one person. Compare them, merge them, or undo a merge.")

No = Annotated[int, Parameter(help="The number from `pmp patients list`.", validator=POSITIVE)]
Administrator = Annotated[str, Parameter(name="--as", help="Your e-mail address as an administrator.")]

_FIELDS: Final = "no patient_id other_id evidence state found_at decided_at decided_by".split()
_SECONDS: Final = 30.0
_QUESTIONS: Final = {True: "Does one report show two persons?", False: "Are they one person?"}


@app.command(name="list")
async def list_(
    *,
    state: Annotated[State, Parameter(help="Only in this state. `merged` shows what can be undone.")] = "open",
    before: Annotated[int, Parameter(help="The last number of a page, to see the next one.")] = EVERYTHING,
    most: Most = 100,
    json: AsJson = False,
) -> None:
    """List the proposals without names: open ones with the likeliest first, others with the newest."""
    async with existing_store(site_settings()) as store:
        found = await store.read(lambda tx: proposals.ranked(tx, state, before=before, limit=most))
    at = now()
    print_list(
        f"Patients to compare ({state.replace('_', ' ')})",
        found,
        {
            "no": "no",
            "found": lambda one: f"{age(one.found_at, at)} ago",
            "question": lambda one: _QUESTIONS[one.is_mix],
            "evidence": lambda one: _evidence(one.evidence, with_details=False),
        },
        json=json,
        fields=_FIELDS,
        next_steps=["`pmp patients show NO --why …` shows the persons side by side, and records that you saw them."],
    )


@app.command
async def show(no: No, /, *, why: Why, json: AsJson = False) -> None:
    """Show the persons of a proposal side by side. This is recorded, with your reason."""
    settings = site_settings()
    decided, policy = decision(settings, why), programme_of(settings).policy
    async with existing_store(settings) as store:
        stored = await store.read(lambda tx: proposals.get(tx, no))
        if stored is None:
            raise _unknown(no)
        await store.write(lambda tx: decided.record(tx, "patients compared", f"proposal {no}"))
        found = await store.read(lambda tx: describe(tx, stored, policy, now=decided.now()))
    if json:
        print_json(found.model_dump(mode="json", exclude_none=True))
        return
    say(f"Proposal {no}: {_QUESTIONS[stored.is_mix]}")
    say_folded(f"Evidence: {_evidence(stored.evidence) or 'none. An administrator merged them without a proposal'}.")
    if further := _evidence([fact for fact in found.evidence if fact not in stored.evidence]):
        say_folded(f"Also compared: {further}.")
    if found.text:
        say_folded(f"The user wrote: {found.text}")
    if stored.reason:
        say_folded(f"{stored.state.replace('_', ' ').capitalize()} by {stored.decided_by}: {stored.reason}")
    say()
    columns = [f"person {place}" for place in range(1, len(found.persons) + 1)]
    print_table("Side by side", ["", *columns, "compared"], _rows(found), empty="These persons have no fills any more.")
    say()
    for step in _next_steps(found):
        say_folded(f"→ {step}")


@app.command
async def merge(
    no: No,
    /,
    *,
    zip_codes: Annotated[
        tuple[str, ...],
        Parameter(name="--zip", help="After tell-apart: a ZIP code of one person who has moved. Give two or more."),
    ] = (),
    why: Why,
    by: Administrator,
) -> int:
    """Merge the two patients of a proposal. From now on they have one history.

    Exit code 1: it was refused. The output says why.
    """
    stored = await _stored(no)
    if stored.is_mix != bool(zip_codes) or len(zip_codes) == 1:
        raise WrongUse(
            f"Only after `pmp patients tell-apart`, --zip says what to merge, at least twice. See `show {no}`."
        )
    key = stored.patient_id
    into, *others = [key + hash_id_suffix(key, plain_zip(one)) for one in zip_codes] or [key, stored.other_id]
    done = "Merged. `pmp patients list --state merged` shows the number with which you can undo it."
    return await _send(PatientMerged, {"patient_id": into, "same_as": tuple(others)}, why, by, done)


@app.command
async def decline(no: No, /, *, why: Why, by: Administrator) -> int:
    """Decline a proposal. It returns only if there is new evidence.

    Exit code 1: it was refused. The output says why.
    """
    return await _send(PatientMergeDeclined, {"proposal": no}, why, by, "Declined.")


@app.command
async def undo(no: No, /, *, why: Why, by: Administrator) -> int:
    """Undo a merge. Each person gets back the fills from before.

    Exit code 1: it was refused. The output says why.
    """
    return await _send(PatientMergeUndone, {"proposal": no}, why, by, "The patients are separate again.")


@app.command(name="tell-apart", alias="told-apart")
async def tell_apart(no: No, /, *, why: Why, by: Administrator) -> int:
    """Separate two persons who share a report. From now on the ZIP code, middle name and identity number tell them apart.

    Exit code 1: it was refused. The output says why.
    """
    stored = await _stored(no)
    if not stored.is_mix:
        raise WrongUse(f"The persons of proposal {no} are separate. `pmp patients decline` keeps them separate.")
    done = "The persons are told apart. Each has a report of their own now."
    return await _send(PatientToldApart, {"patient_id": stored.patient_id}, why, by, done)


async def _stored(no: int) -> proposals.Proposal:
    async with existing_store(site_settings()) as store:
        found = await store.read(lambda tx: proposals.get(tx, no))
    if found is None:
        raise _unknown(no)
    return found


def _unknown(no: int) -> Permanent:
    return Permanent(f"There is no proposal {no}. `pmp patients list` shows all.")


async def _send(kind: type[FromAdministrator], about: Mapping[str, object], why: str, by: str, done: str) -> int:
    """Send the decision through RabbitMQ, as a portal does, and print what became of it."""
    try:
        message = kind.model_validate({**about, "administrator": by, "reason": why})
    except ValueError:
        raise WrongUse("--why needs a reason, and --as an e-mail address. Nothing was changed.") from None
    async with Publisher(broker_url(site_settings()), app_id=APP_ID) as publisher:
        answer = await publisher.ask(message, timeout_seconds=_SECONDS)
    if answer.status != "accepted":
        show_answer("Decision", answer)
        return AT_FAULT
    say_folded(done)
    return GOOD


def _evidence(facts: Sequence[str], *, with_details: bool = True) -> str:
    """Return the evidence as a phrase. Details, such as a prescription's number, follow a colon."""
    told = dict.fromkeys(fact if with_details else fact.partition(":")[0] for fact in sorted(facts, key=str.casefold))
    return ", ".join(told)


def _rows(found: Proposal) -> list[list[str]]:
    """Return a row for each fact that is known, with a word that says whether it is the same."""
    return [
        [fact.name, *fact.texts, "DIFFERENT" if fact.verdict == "different" else fact.verdict or ""]
        for fact in side_by_side(found)
        if any(fact.texts)
    ]


def _next_steps(found: Proposal) -> list[str]:
    no = found.no
    if found.state == "merged":
        return [f"Two persons after all: `pmp patients undo {no} --why … --as …`"]
    if found.state == "told_apart":
        return [f"One of them has moved: `pmp patients merge {no} --zip OLD --zip NEW --why … --as …`"]
    if found.kind == "tell_apart":
        undo_first = [
            f"This patient was merged. If that was wrong: `pmp patients undo {one} --why … --as …`"
            for one in found.merges
        ]
        return [
            *undo_first,
            f"Two persons: `pmp patients tell-apart {no} --why … --as …`",
            f"One person: `pmp patients decline {no} --why … --as …`",
        ]
    return [
        f"One person: `pmp patients merge {no} --why … --as …`",
        f"Two persons: `pmp patients decline {no} --why … --as …`",
    ]
