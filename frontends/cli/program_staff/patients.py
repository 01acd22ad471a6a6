"""`pmp patients`: review possible patient matches and mix-ups (rules 117 to 119).

An administrator compares a proposal's patients side by side, and decides by the proposal's number. Each decision is
sent as a message.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Annotated, Final

from cyclopts import App, Parameter

from frontends.cli.app import (
    EXIT_FAILURE,
    EXIT_OK,
    NO_LIMIT,
    POSITIVE,
    AsJson,
    LimitOption,
    ReasonOption,
    WrongUse,
    load_site_settings,
    open_existing_store,
    require_broker_url,
)
from frontends.cli.bulk_actions import build_decision
from frontends.cli.output import print_json, print_line, print_list, print_table, print_wrapped
from frontends.cli.replies import print_reply
from frontends.command_support.files import APP_ID
from frontends.patient_report.side_by_side import compare_persons
from handlers.history.searches.proposal_descriptions import describe_proposal
from handlers.history.searches.proposals import find_compared_ids
from handlers.patients.keys import hash_id_suffix, split_patient_id
from handlers.patients.views import record_operator_view
from handlers.program.dates import format_age
from messages.errors import Permanent
from messages.history_report import Proposal as Comparison
from messages.patient import (
    FromAdministrator,
    PatientMerged,
    PatientMergeDeclined,
    PatientMergeUndone,
    PatientToldApart,
)
from messages.values.typed import normalize_zip
from store.contract import Store, Transaction
from store.operations.audit import record_operator_action
from store.patients import proposals
from store.patients.proposals import Proposal, State
from workers.client import Publisher
from workers.factory import build_programme, now
from workers.operator_tools.operator_actions import Decision

app = App(
    name="patients", help="Review possible patient matches and mix-ups. Merge or separate records, or undo a merge."
)

No = Annotated[int, Parameter(help="The number from `pmp patients list`.", validator=POSITIVE)]
Administrator = Annotated[str, Parameter(name="--as", help="Your administrator email address.")]

_JSON_FIELDS: Final = "no patient_id other_id evidence state found_at decided_at decided_by".split()
_TIMEOUT_SECONDS: Final = 30.0


@app.command(name="list")
async def list_(
    *,
    state: Annotated[
        State, Parameter(help="Filter by state. Use `merged` to see the merges that can be undone.")
    ] = "open",
    before: Annotated[
        int, Parameter(help="Show the next page, using the last number on the previous page.")
    ] = NO_LIMIT,
    most: LimitOption = 100,
    json: AsJson = False,
) -> None:
    """List possible patient matches and mix-ups, without names.

    Open items are sorted by likelihood, those with a current prescription first. All others are sorted by date, newest first.
    """
    settings = load_site_settings()
    current_time = now()
    today = settings.programme.local_date(current_time)
    async with open_existing_store(settings) as store:
        ranked_proposals = await store.read(
            lambda tx: proposals.load_ranked_page(tx, state, before=before, limit=most, today=today)
        )
    print_list(
        f"Patient matching ({state.replace('_', ' ')})",
        [replace(proposal, evidence=_remove_details(proposal.evidence)) for proposal in ranked_proposals],
        {
            "no": "no",
            "found": lambda proposal: f"{format_age(proposal.found_at, current_time)} ago",
            "type": _describe_type,
            "evidence": lambda proposal: _format_evidence(proposal.evidence),
        },
        json=json,
        fields=_JSON_FIELDS,
        next_steps=[
            "Run `pmp patients show NO --why …` to compare the patients side by side. Your access will be recorded."
        ],
    )


@app.command
async def show(no: No, /, *, why: ReasonOption, json: AsJson = False) -> None:
    """Compare the patients in a possible match or mix-up side by side. Your access and reason are recorded."""
    settings = load_site_settings()
    operator_decision = build_decision(settings, why)
    policy = build_programme(settings).policy
    async with open_existing_store(settings) as store:
        proposal = await _require_proposal(store, no)
        # Write the access to the audit trail before any patient data is loaded.
        await store.write(lambda tx: _record_comparison(tx, proposal, operator_decision))
        # The stored proposal has only IDs. This loads the patients' details, and compares them again.
        comparison = await store.read(lambda tx: describe_proposal(tx, proposal, policy, now=operator_decision.now()))
    if json:
        print_json(comparison.model_dump(mode="json", exclude_none=True))
    else:
        _print_comparison(proposal, comparison)


def _print_comparison(proposal: Proposal, comparison: Comparison) -> None:
    print_line(f"Item {proposal.no}: {_describe_type(proposal)}")
    valid_evidence = _format_evidence([fact for fact in comparison.evidence if fact in proposal.evidence])
    print_wrapped(f"Evidence: {valid_evidence or 'none. An administrator merged these records manually'}.")
    additional_evidence = _format_evidence([fact for fact in comparison.evidence if fact not in proposal.evidence])
    if additional_evidence:
        print_wrapped(f"Also compared: {additional_evidence}.")
    if comparison.text:
        print_wrapped(f"User's comment: {comparison.text}")
    if proposal.reason:
        print_wrapped(f"{proposal.state.replace('_', ' ').capitalize()} by {proposal.decided_by}: {proposal.reason}")
    print_line()
    columns = [f"patient {number}" for number in range(1, len(comparison.persons) + 1)]
    print_table(
        "Side by side",
        ["", *columns, "compared"],
        _build_comparison_rows(comparison),
        empty="These patients no longer have any fills.",
    )
    print_line()
    for step in _list_next_steps(comparison):
        print_wrapped(f"→ {step}")


async def _record_comparison(tx: Transaction, proposal: Proposal, decision: Decision) -> None:
    """Store that the operator sees the patients of a possible match or mix-up."""
    operator, reason, now = decision.operator, decision.why, decision.now()
    patient_ids = await find_compared_ids(tx, [proposal])
    changes = await record_operator_view(tx, "match", patient_ids, operator=operator, reason=reason, now=now)
    await record_operator_action(
        tx, "patients compared", f"proposal {proposal.no}", operator=operator, reason=reason, now=now, changes=changes
    )


@app.command
async def merge(
    no: No,
    /,
    *,
    zip_codes: Annotated[
        tuple[str, ...],
        Parameter(name="--zip", help="After tell-apart, a ZIP code of a patient who has moved. Specify two or more."),
    ] = (),
    ids: Annotated[
        tuple[str, ...], Parameter(name="--id", help="Like --zip, but with a patient ID from `pmp patients show`.")
    ] = (),
    why: ReasonOption,
    by: Administrator,
) -> int:
    """Merge the records of a possible patient match into a single prescription history.

    Exit code 1: the request was rejected. The output explains why.
    """
    proposal = await _load_proposal(no)
    key, _suffix = split_patient_id(proposal.patient_id)
    chosen_ids = [*ids, *(key + hash_id_suffix(key, normalize_zip(zip_code)) for zip_code in zip_codes)]
    are_options_valid = len(chosen_ids) >= 2 if proposal.is_mix else not chosen_ids
    if not are_options_valid:
        raise WrongUse(
            "--zip and --id are only used after `pmp patients tell-apart`, and must then name at "
            f"least two patients. See `pmp patients show {no}`."
        )
    target_id, *other_ids = chosen_ids or [proposal.patient_id, proposal.other_id]
    fields = {"patient_id": target_id, "same_as": tuple(other_ids)}
    success_text = "Merged. To undo the merge, find its number with `pmp patients list --state merged`."
    return await _send_decision(PatientMerged, fields, why, by, success_text)


@app.command
async def decline(no: No, /, *, why: ReasonOption, by: Administrator) -> int:
    """Decline a possible patient match or mix-up. It will be listed again only if there is new evidence.

    Exit code 1: the request was rejected. The output explains why.
    """
    return await _send_decision(PatientMergeDeclined, {"proposal": no}, why, by, "Declined.")


@app.command
async def undo(no: No, /, *, why: ReasonOption, by: Administrator) -> int:
    """Undo a merge, and return each fill to its original patient.

    Exit code 1: the request was rejected. The output explains why.
    """
    return await _send_decision(PatientMergeUndone, {"proposal": no}, why, by, "The patients are separate again.")


@app.command(name="tell-apart")
async def tell_apart(no: No, /, *, why: ReasonOption, by: Administrator) -> int:
    """Separate the records of two people who appear in the same patient report.

    From then on, they are distinguished by ZIP code, middle name and ID number, or else by street.

    Exit code 1: the request was rejected. The output explains why.
    """
    proposal = await _load_proposal(no)
    if not proposal.is_mix:
        raise WrongUse(
            f"The patients in item {no} already have separate records. Run `pmp patients "
            "decline` to keep them separate."
        )
    success_text = "The records have been separated. Each patient now has their own report."
    return await _send_decision(PatientToldApart, {"patient_id": proposal.patient_id}, why, by, success_text)


async def _load_proposal(number: int) -> Proposal:
    async with open_existing_store(load_site_settings()) as store:
        return await _require_proposal(store, number)


async def _require_proposal(store: Store, number: int) -> Proposal:
    proposal = await store.read(lambda tx: proposals.get(tx, number))
    if proposal is None:
        raise Permanent(
            f"There is no possible patient match or mix-up {number}. Run `pmp patients list` to see the numbers."
        )
    return proposal


def _describe_type(proposal: Proposal) -> str:
    return "Possible patient mix-up" if proposal.is_mix else "Possible patient match"


async def _send_decision(
    model: type[FromAdministrator], fields: Mapping[str, object], reason: str, administrator: str, success_text: str
) -> int:
    """Send the decision through RabbitMQ, as a portal does, and print what became of it."""
    try:
        message = model.model_validate({**fields, "administrator": administrator, "reason": reason})
    except ValueError:
        raise WrongUse("--why must be a reason, and --as must be an email address. Nothing was changed.") from None
    async with Publisher(require_broker_url(load_site_settings()), app_id=APP_ID) as publisher:
        answer = await publisher.ask(message, timeout_seconds=_TIMEOUT_SECONDS)
    if answer.status != "accepted":
        print_reply("Decision", answer)
        return EXIT_FAILURE
    print_wrapped(success_text)
    return EXIT_OK


def _remove_details(evidence: Sequence[str]) -> tuple[str, ...]:
    """Cut off what follows a colon, such as a prescription's number. Only a recorded access may show it (rule 60)."""
    return tuple(dict.fromkeys(phrase.partition(":")[0] for phrase in evidence))


def _format_evidence(evidence: Sequence[str]) -> str:
    return ", ".join(dict.fromkeys(sorted(evidence, key=str.casefold)))


def _build_comparison_rows(comparison: Comparison) -> list[list[str]]:
    """Return a row for each fact that is known, with a word that says whether it is the same."""
    return [
        [attribute.name, *attribute.texts, "DIFFERENT" if attribute.verdict == "different" else attribute.verdict or ""]
        for attribute in compare_persons(comparison)
        if any(attribute.texts)
    ]


def _list_next_steps(comparison: Comparison) -> list[str]:
    number = comparison.no
    if comparison.state == "merged":
        return [f"If they are different people: `pmp patients undo {number} --why … --as …`"]
    if comparison.state == "told_apart":
        ids = [f"Patient {no} has the ID {person.patient_id}." for no, person in enumerate(comparison.persons, start=1)]
        return [*ids, f"If one of them has moved: `pmp patients merge {number} --id OLD --id NEW --why … --as …`"]
    if comparison.kind == "tell_apart":
        undo_first = [
            "This patient's records were merged. If that was a mistake: `pmp patients "
            f"undo {merge_number} --why … --as …`"
            for merge_number in comparison.merges
        ]
        return [
            *undo_first,
            f"Different people: `pmp patients tell-apart {number} --why … --as …`",
            f"Same person: `pmp patients decline {number} --why … --as …`",
        ]
    return [
        f"Same person: `pmp patients merge {number} --why … --as …`",
        f"Different people: `pmp patients decline {number} --why … --as …`",
    ]
