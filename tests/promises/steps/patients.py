"""Users search for patients, and administrators decide who is who."""

from typing import Any, Literal, NamedTuple

from handlers.patients.keys import Person, patient_key, split_patient_id
from messages.history_report import HistoryAnswer, Proposal
from messages.list import ListedPatient
from tests.promises.cast import DELEGATE, PATIENTS, PHARMACIST
from tests.promises.diary import DAY, Record, Search
from tests.promises.sight import Sight, name_of, open_row
from tests.promises.steps.accounts import DECISION
from tests.promises.world import World
from tests.simulation.story.script import CHIEF


class Decision(NamedTuple):
    proposal: Proposal
    result: Any


async def search(
    world: World,
    *,
    patient: str = "Katherine",
    clinician: str = "Ada",
    spelling: str = "",
    detail: Literal["", "gender", "zip", "middle_name"] = "",
    is_delegated: bool = False,
    is_for_past: bool = False,
    adds_records: bool = False,
) -> None:
    """Search as a careful user, who chooses the right candidate. With ``adds_records``, the user adds similar records."""
    person = PATIENTS[patient]
    name = person.spell(spelling)
    values = {"gender": person.sex, "zip": person.home[1], "middle_name": person.middle_name}
    user = PHARMACIST if clinician == PHARMACIST else world.diary.accounts[clinician].account_id
    fields: dict[str, Any] = {}
    if is_delegated:
        user, fields["on_behalf_of"] = DELEGATE, user
    if is_for_past:
        fields["period"] = {"from_on": world.today - 200 * DAY, "to_on": world.today - 5 * DAY}
    answer = await world.search(user, name, {detail: values[detail]} if detail else {}, **fields)
    if answer is None:
        return
    offered = await _peek_at_offers(world, user, answer)
    told = Search(world.today, patient, clinician, user, name, answer, ())
    _remember(world, told, offered)
    own_numbers = [no for no, records in offered.items() if any(one.form.patient == patient for one in records)]
    if not adds_records:
        own_numbers = own_numbers[:1] if answer.outcome == "choose" else []
    if own_numbers and (answer := await world.choose(user, answer, *own_numbers)):
        _remember(world, told._replace(answer=answer), offered)


async def _peek_at_offers(world: World, user: str, answer: HistoryAnswer) -> dict[int, list[Record]]:
    """Return the records that the user would get by choosing each candidate or similar person."""
    patient = answer.report and answer.report.patient
    shown, offered = world.diary.list_records(answer.report), {}
    for person in (patient.similar or ()) if patient else answer.persons:
        with world.fork():
            chosen = await world.choose(user, answer, person.no)
        offered[person.no] = [one for one in world.diary.list_records(chosen and chosen.report) if one not in shown]
    return offered


def _remember(world: World, told: Search, offered: dict[int, list[Record]]) -> None:
    shown = tuple(world.diary.list_records(told.answer.report))
    unopened = tuple(record for records in offered.values() for record in records if record not in shown)
    world.diary.searches.append(told._replace(shown=shown, unopened=unopened))


async def open_first_row(
    world: World, *, prescriber: str = "Ada", of: Literal["alerts", "reviews_due"] = "alerts"
) -> None:
    """Open the report of the first named patient in a prescriber's list."""
    if prescriber not in world.diary.active_accounts:
        return
    rows = (await Sight(world).read_lists(of))[prescriber]
    listed: ListedPatient | None = next((row.patient for row in rows if row.patient.last_name), None)
    if listed and (answer := await open_row(world, prescriber, listed)):
        user = world.diary.accounts[prescriber].account_id
        offered = await _peek_at_offers(world, user, answer)
        for patient in sorted({record.form.patient for record in world.diary.list_records(answer.report)}):
            _remember(world, Search(world.today, patient, prescriber, user, name_of(listed), answer, ()), offered)


async def report_mix_up(world: World) -> None:
    """Report the last report that showed two people."""
    mixed = [one for one in world.diary.searches if len({record.form.patient for record in one.shown}) > 1]
    if mixed:
        await world.tell("patient.mix_reported", request_id=mixed[-1].answer.request_id, requester=mixed[-1].account_id)


async def decide(
    world: World, *, how: Literal["accept", "decline", "undo merge", "rejoin"] = "accept", position: int = 0
) -> Decision | None:
    """Decide a possible patient match or mix-up, or take a decision back."""
    state = {"undo merge": "merged", "rejoin": "told_apart"}.get(how, "open")
    proposals = (await world.request("patient.proposals_listed", administrator=CHIEF, state=state)).proposals
    if not proposals:
        return None
    proposal = proposals[position % len(proposals)]
    first_id, *other_ids = proposal.patient_ids
    if how == "accept" and proposal.kind == "merge":
        answer = await world.tell("patient.merged", patient_id=first_id, same_as=other_ids, **DECISION)
    elif how in ("accept", "rejoin"):
        kind = "patient.told_apart" if how == "accept" else "patient.rejoined"
        answer = await world.tell(kind, patient_id=split_patient_id(first_id)[0], **DECISION)
    else:
        kind = "patient.merge_declined" if how == "decline" else "patient.merge_undone"
        answer = await world.tell(kind, proposal=proposal.no, **DECISION)
    if answer is None:
        return None
    world.diary.has_patient_decision = True
    world.diary.has_separation |= how == "accept" and proposal.kind != "merge"
    if how == "accept" and "proposal" in answer.result:
        merged = [record for record in world.diary.active_records if _make_key(record) in proposal.patient_ids]
        world.diary.merges[answer.result["proposal"]] = {(record.name, record.sex) for record in merged}
    elif how == "undo merge":
        world.diary.merges.pop(proposal.no, None)
    return Decision(proposal, answer.result)


def _make_key(record: Record) -> str:
    first_name, last_name, born_on = record.name
    return patient_key(Person(last_name, first_name, str(born_on), record.sex, record.values["PAT16"]))
