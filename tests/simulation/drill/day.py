"""The day after the month. It has what is hard to recover: links, numbers of proposals, and histories."""

from collections.abc import Coroutine
from dataclasses import dataclass, field
from datetime import date
from typing import Any

from messages import account as a
from messages.answer import Answer
from messages.answer_sealing import make_key, public_part
from messages.delegate import DelegateUnlinked
from messages.dispensation import DispensationFileSubmitted
from messages.dispenser import DispenserRegistered
from messages.history import AnswerKey, Criteria, HistoryReportReopened
from messages.history_report import HistoryAnswer
from messages.message import Message
from messages.patient import PatientMerged, PatientMergeDeclined, PatientMergeUndone
from tests.helpers.asap_writer import write_transaction
from tests.helpers.pharmacy_files import dispensing
from tests.simulation.checks import Check, compared
from tests.simulation.office import ErrandOffice
from tests.simulation.stage import Stage
from tests.simulation.story.accounts import Accounts
from tests.simulation.story.cast import ADMIN, LICENSED, PHYSICIAN, Cast, Person, with_check
from tests.simulation.story.joining import Steps
from tests.simulation.story.script import CHIEF, SEALED, ZONE, Script, moment, on
from workers.history_client import HistoryClient, NotAnswered

_PHARMACY = with_check("BD", 4711)
_FAMILIES = {"DECLINED": date(1975, 5, 6), "UNDONE": date(1976, 6, 7), "MERGED": date(1977, 7, 8)}
"""Each last name has a Robert and a Bob at one address, so each makes one proposal (rule 117)."""
_DECIDED = {"administrator": CHIEF, "reason": "I asked the pharmacy."}


@dataclass(slots=True)
class Day:
    """Plays the stories, and notes how each step must end and how it ended."""

    stage: Stage
    script: Script
    cast: Cast
    _day: int = field(init=False)
    _said: int = field(init=False)
    _office: ErrandOffice = field(init=False)
    _wanted: dict[str, object] = field(default_factory=dict)
    _found: dict[str, object] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self._day, self._said = self.script.days, len(self.script.lines)
        self._office = ErrandOffice(self.stage, self.script, self.cast, self._day)
        self.script.days += 1

    async def play(self) -> Check:
        """Play the day. The check says whether its stories happened as they are meant."""
        await self.stage.look(moment(self._day, "08:05"))
        doctor, revoked, admin = (self.cast.person(role) for role in (PHYSICIAN, PHYSICIAN, ADMIN))
        delegate = self.cast.person(LICENSED, doctor)
        await self._joining(doctor, revoked, admin, delegate)
        await self._file("12:00", "FIRST", doctor)
        await self.stage.project()
        await self._asks("before the revocation", revoked, "MERGED", "1 fills")
        await self._asks("while linked", delegate, "MERGED", "1 fills", on_behalf_of=doctor.registration_id)
        await self._merges()
        await self._histories(doctor)
        await self._withdrawals(doctor, revoked, admin, delegate)
        await self._asks("after the revocation", revoked, "MERGED", "refused")
        await self._asks("after the link ended", delegate, "MERGED", "refused", on_behalf_of=doctor.registration_id)
        await self.stage.look(moment(self._day, "17:05"))
        return compared("drill", "steps of the last day that ended as they must", self._wanted, self._found)

    async def _joining(self, doctor: Person, revoked: Person, admin: Person, delegate: Person) -> None:
        steps, day = Steps(self.script), self._day
        for one in (doctor, revoked, admin):
            steps.joins_in_a_day(one, day)
        steps.submit(delegate, day, "11:10")
        steps.verify(delegate, day, "11:15")
        steps.send(delegate, day, "11:20")
        steps.judge(delegate, day, "11:25")
        steps.supervise(delegate, day, "11:30")
        steps.decide(delegate, day, "11:35", "approve")
        pharmacy = DispenserRegistered(
            dea=_PHARMACY, name="EXAMPLE PHARMACY OF THE DRILL", dispenser_kind="pharmacy",
            contact_email="drill@dispensers.example.org", submitters=("gateway",),
        )  # fmt: skip
        self.script.say(day, "11:40", pharmacy)
        await self._say_the_rest()

    async def _file(self, hour: str, control: str, doctor: Person) -> None:
        """Report one fill for each Robert and each Bob."""
        days = dict.fromkeys(("DSP03", "DSP05"), f"{on(self._day):%Y%m%d}")
        fills = [
            dispensing(
                f"{control}{last_name[0]}{first_name}", PAT07=last_name, PAT08=first_name, PAT18=f"{born_on:%Y%m%d}",
                PAT12=f"{born_on.day} EXAMPLE ST", DSP08="00406051201", PRE01=doctor.npi, PRE02=doctor.dea, **days,
            )
            for last_name, born_on in _FAMILIES.items()
            for first_name in ("ROBERT", "BOB")
        ]  # fmt: skip
        made_at = moment(self._day, hour).astimezone(ZONE)
        body = write_transaction("4.2B", control, made_at, [({"PHA03": _PHARMACY, "PHA04": "EXAMPLE"}, fills)])
        message = DispensationFileSubmitted(body=body, file_name=f"{control}.dat")
        self.script.say(self._day, hour, message, sender="gateway")
        await self._say_the_rest()

    async def _merges(self) -> None:
        """Decline one proposal, merge two, and undo the first merge. The decisions name proposals by number."""
        proposals = {one.persons[0].last_name: one for one in await self._office.read_proposals()}
        await self._does("decline", PatientMergeDeclined(proposal=proposals["DECLINED"].no, **_DECIDED))
        for last_name in ("UNDONE", "MERGED"):
            into, *others = proposals[last_name].patient_ids
            await self._does(f"merge {last_name}", PatientMerged(patient_id=into, same_as=tuple(others), **_DECIDED))
        await self._does("undo", PatientMergeUndone(proposal=proposals["UNDONE"].no, **_DECIDED))
        await self.stage.project()

    async def _histories(self, doctor: Person) -> None:
        """Ask for merged and parted patients, choose from a list, reopen a report, and ask right after a file."""
        first = await self._asks("merged", doctor, "MERGED", "2 fills")
        await self._asks("parted", doctor, "UNDONE", "1 fills")
        mistyped = await self._asks("mistyped", doctor, "DECLINED", "choose", typed="DECLINNED")
        await self._note("chosen", "1 fills", mistyped.choose([1]))
        await self._file("13:00", "SECOND", doctor)
        await self._asks("right after a file", doctor, "MERGED", "4 fills")
        await self.stage.project()
        reopened = HistoryReportReopened(
            request_id=first.request_id, requester=first.account, reason="A question of the board.",
            answer_key=AnswerKey.model_validate(public_part(make_key())),
        )  # fmt: skip
        await self._does("reopen", reopened)
        for number in range(3):  # a request is too old after 30 seconds, so these cannot run at one time
            await self._asks(f"in one minute, {number}", doctor, "UNDONE", "2 fills")

    async def _withdrawals(self, doctor: Person, revoked: Person, admin: Person, delegate: Person) -> None:
        """Take away a password, an account and a delegate's link. Each step depends on a link in an email."""
        script, day, accounts = self.script, self._day, Accounts(self.script, self.cast)
        accounts.ask_reset(doctor.email, day, "14:00")
        accounts.reset(doctor, day, "14:05")
        new = f"new.{doctor.email}"
        script.say(day, "14:10", a.AccountEmailChangeRequested(account_id=doctor.registration_id, new_email=new))
        confirmed = a.AccountEmailChangeConfirmed(change_id="unknown", token=SEALED)
        script.say(day, "14:15", confirmed, link="newest", link_of=new)
        await self._say_the_rest()
        await self._does("unlink", DelegateUnlinked(delegate=delegate.email, supervisor=new, by="supervisor"))
        revocation = a.AccountRevoked(
            account_id=revoked.registration_id, administrator=admin.email, ground="agreement_breach"
        )
        await self._does("revoke", revocation)

    async def _asks(
        self, step: str, who: Person, last_name: str, wanted: str, *, typed: str = "", **facts: Any
    ) -> HistoryClient:
        client = HistoryClient(self.stage.senders.publishers["portal"], who.registration_id)
        patient = Criteria(last_name=typed or last_name, first_name="Robert", date_of_birth=_FAMILIES[last_name])
        await self._note(step, wanted, client.request(patient, **facts))
        return client

    async def _note(self, step: str, wanted: str, question: Coroutine[Any, Any, HistoryAnswer]) -> None:
        try:
            answer = await self._office.wait_for_reply(question)
            found = answer.outcome if answer.report is None else f"{len(answer.report.fills)} fills"
        except NotAnswered as error:
            found = error.answer.status
        self._wanted[step], self._found[step] = wanted, found

    async def _does(self, step: str, message: Message) -> None:
        answer: Answer = await self._office.wait_for_reply(self.stage.senders.publishers["portal"].ask(message))
        self._wanted[step], self._found[step] = "accepted", answer.code or answer.status

    async def _say_the_rest(self) -> None:
        """Publish the lines that were added to the script."""
        new = Script(self.script.chance, self.script.days, self.script.lines[self._said :])
        self._said = len(self.script.lines)
        for at, all_sent in new.in_order():
            await self.stage.say(at, all_sent)
            await self.stage.turns(at)
