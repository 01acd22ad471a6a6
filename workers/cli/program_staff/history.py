"""`pmp history`: ask for prescription histories as a portal does, and show the encrypted answers (rules 80–104)."""

from __future__ import annotations

import asyncio
import hashlib
import re
import sys
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from datetime import date
from pathlib import Path
from typing import Annotated, Literal

from cyclopts import App, Parameter
from pydantic import ValidationError

from handlers.secrets import Vault
from messages.card import CardChecked
from messages.history import Animal, Criteria, HistoryActivityRequested, HistoryCopyRequested, IdentityDocument, Period
from messages.history_report import Fill, HistoryAnswer, HistoryReport, ListedPerson
from workers.cli.app import AT_FAULT, DAY, GOOD, AsJson, WrongUse, broker_url, site_settings
from workers.cli.output import counted, hint, print_json, print_list, print_table, say, say_folded
from workers.cli.program_staff.submissions import show_answer
from workers.client import Publisher
from workers.command_support.files import APP_ID, read, refuse_unwritable, writing
from workers.factory import now
from workers.history_client import HistoryClient, NotAnswered
from workers.patient_report.fills import amount, dose, drug_name, has_days, has_end
from workers.patient_report.gaps import cautions_of, included, notices_of, similar_to
from workers.patient_report.page import answer_page, differences, report_summary
from workers.patient_report.view import Row, view
from workers.patient_report.wording import among_listed, brief, inline, patient_name, readable, sex

app = App(name="history", help="Show prescription histories, as users of the program see them.")


Last = Annotated[str, Parameter(help="The patient's last name.")]
First = Annotated[str, Parameter(help="The patient's first name. For a person with one name, write FNU.")]
Middle = Annotated[str, Parameter(help="The patient's middle name or initial. It tells namesakes apart.")]
Sex = Annotated[Literal["F", "M"] | None, Parameter(name="--sex", help="The patient's sex, if it is known.")]
Choose = Annotated[str, Parameter(help="If several persons are listed: the numbers that you mean, such as 1 or 1,2.")]
Born = Annotated[date, DAY, Parameter(help="The patient's date of birth, such as 1980-01-31 or 1/31/1980.")]
Zip = Annotated[str, Parameter(name="--zip", help="The patient's ZIP code, if it is known.")]
Account = Annotated[str, Parameter(name="--as", help="The account that asks. The request is recorded under it.")]
Html = Annotated[Path | None, Parameter(help="Write the answer as a page for screen and paper.")]
FromOn = Annotated[date | None, DAY, Parameter(help="The first day. Without it, the last 90 days are shown.")]
ToOn = Annotated[date | None, DAY, Parameter(help="The last day. Without it, it is today.")]


@dataclass(frozen=True, slots=True)
class _Wanted:
    """Whom the user chose beforehand, and in which forms the answer is shown."""

    choose: tuple[int, ...]
    add: tuple[int, ...]
    html: Path | None
    json: bool
    animal: Animal | None = None

    def __post_init__(self) -> None:
        if self.html is not None:
            refuse_unwritable(self.html)


@app.default
async def patient(
    *,
    last: Last,
    first: First,
    born: Born,
    account: Account,
    zip_code: Zip = "",
    middle: Middle = "",
    gender: Sex = None,
    choose: Choose = "",
    add: Annotated[str, Parameter(help="The numbers of similar persons whose fills the report shall include.")] = "",
    animal: Annotated[
        str | None, Parameter(help='The name of an animal, or "" for any. The other facts then describe its owner.')
    ] = None,
    animal_born: Annotated[date | None, DAY, Parameter(help="The animal's own date of birth, if it is known.")] = None,
    from_on: Annotated[date | None, DAY, Parameter(help="The first day, if not that of the usual period.")] = None,
    to_on: ToOn = None,
    on_behalf_of: Annotated[str, Parameter(help="The supervisor's account, if a delegate asks.")] = "",
    reason: Annotated[str, Parameter(help="The reason, if an administrator asks.")] = "",
    case_number: Annotated[str, Parameter(help="The case, if an investigator or a medical examiner asks.")] = "",
    died: Annotated[date | None, DAY, Parameter(help="The date of death, if a medical examiner asks.")] = None,
    html: Html = None,
    json: AsJson = False,
) -> int:
    """Show the prescription history of a patient.

    It asks through RabbitMQ, as a portal does. Nobody else can open the answer.
    If several persons are possible, it lists them and reads your choice, unless you give --choose or --json.
    If the report names a similar person who is your patient too, ask again with --add.

    Exit code 1: there is no report. The output says what to do.
    """
    if to_on is not None and from_on is None:
        raise WrongUse("--to-on needs --from-on.")
    wanted = _Wanted(_numbers(choose, "--choose"), _numbers(add, "--add"), html, json, _animal(animal, animal_born))
    facts = {
        "on_behalf_of": on_behalf_of or None, "reason": reason or None, "case_number": case_number or None,
        "date_of_death": died, "period": _period(from_on, to_on), "animal": wanted.animal,
    }  # fmt: skip
    criteria = _criteria(last, first, born, zip_code, middle, gender)

    async def ask(client: HistoryClient) -> int:
        return await _show_patient(client, await client.request(criteria, **facts), criteria, wanted)

    return await _with_client(account, ask, json=json)


@app.command
async def fills(
    *,
    account: Account,
    prescriber: Annotated[str, Parameter(help="The DEA number or NPI of a prescriber. Only for administrators.")] = "",
    pharmacy: Annotated[str, Parameter(help="A number of a pharmacy. Only for administrators.")] = "",
    reason: Annotated[str, Parameter(help="The reason, if an administrator asks.")] = "",
    from_on: FromOn = None,
    to_on: ToOn = None,
    json: AsJson = False,
) -> int:
    """List all fills that pharmacies reported under a prescriber's own numbers.

    An administrator lists those of any prescriber or pharmacy.
    """
    asked = {"prescriber": prescriber or None, "pharmacy": pharmacy or None, "reason": reason or None}

    async def ask(client: HistoryClient) -> int:
        answer = await client.ask(HistoryActivityRequested, **asked, period=_period(from_on, to_on))
        if json:
            print_json(answer.model_dump(mode="json", exclude_none=True))
            return GOOD if answer.report else AT_FAULT
        if answer.report is not None:
            _show_activity(answer.report)
        if answer.text:
            say_folded(answer.text)
        return GOOD if answer.report else AT_FAULT

    return await _with_client(account, ask, json=json)


@app.command
async def copy(
    *,
    last: Last,
    first: First,
    born: Born,
    account: Account,
    document: Annotated[Path, Parameter(help="A scan of the patient's identity document. Only its hash is sent.")],
    document_kind: Annotated[Literal["drivers_license", "state_id", "passport", "other"], Parameter(help="Its kind.")],
    zip_code: Zip = "",
    middle: Middle = "",
    gender: Sex = None,
    choose: Choose = "",
    html: Html = None,
    json: AsJson = False,
) -> int:
    """Make the patient's own copy, with the list of who looked. Only administrators can do this."""
    criteria = _criteria(last, first, born, zip_code, middle, gender)
    wanted = _Wanted(_numbers(choose, "--choose"), (), html, json)
    sha256 = hashlib.sha256(read(document)).hexdigest()
    proof = IdentityDocument(kind=document_kind, sha256=sha256)

    async def ask(client: HistoryClient) -> int:
        answer = await client.ask(HistoryCopyRequested, patient=criteria, identity_document=proof)
        return await _show_patient(client, answer, criteria, wanted)

    return await _with_client(account, ask, json=json)


@app.command
async def card(
    card_number: Annotated[str, Parameter(help="The number on a medical marijuana card.")],
    /,
    *,
    born: Annotated[date, DAY, Parameter(help="The holder's date of birth, such as 1980-01-31 or 1/31/1980.")],
    account: Account,
    json: AsJson = False,
) -> int:
    """Check whether a medical marijuana card is valid. Only users of the registry can do this.

    Exit code 1: the card is not valid.
    """

    async def ask(client: HistoryClient) -> int:
        answer = await client.ask(CardChecked, number=card_number, date_of_birth=born)
        if json:
            print_json(answer.model_dump(mode="json", exclude_none=True))
        else:
            say(answer.text or f"The card is {answer.card}.")
        return GOOD if answer.card == "valid" else AT_FAULT

    return await _with_client(account, ask, json=json)


async def _with_client(account: str, ask: Callable[[HistoryClient], Awaitable[int]], *, json: bool) -> int:
    """Return the exit code of a question. If it is refused, say why."""
    settings = site_settings()
    vault = Vault(settings.private_keys())
    key = vault.sealing_key if vault.can_seal else None
    try:
        async with Publisher(broker_url(settings), app_id=APP_ID, sealing_key=key) as publisher:
            return await ask(HistoryClient(publisher, account))
    except NotAnswered as refused:
        if json:
            print_json(refused.answer.model_dump(mode="json", exclude_none=True))
        else:
            show_answer("Request", refused.answer)
        return AT_FAULT


def _criteria(
    last: str, first: str, born: date, zip_code: str, middle: str, gender: Literal["F", "M"] | None
) -> Criteria:
    try:
        return Criteria(
            last_name=last, first_name=first, date_of_birth=born, zip=zip_code or None, middle_name=middle or None,
            gender=gender,
        )  # fmt: skip
    except ValidationError:
        raise WrongUse(
            "Give both names, and the date of birth as 1980-01-31. For a person with one name, write --first FNU."
        ) from None


def _animal(name: str | None, born: date | None) -> Animal | None:
    if name is None and born is None:
        return None
    try:
        return Animal(name=name or None, date_of_birth=born)
    except ValidationError:
        raise WrongUse("Give --animal as one short line, and --animal-born as 2019-04-01.") from None


def _numbers(text: str, flag: str) -> tuple[int, ...]:
    words = text.replace(",", " ").split()
    if not all(re.fullmatch("[1-9]|10", word) for word in words):
        raise WrongUse(f"Give {flag} the numbers of persons from 1 to 10, such as 1 or 1,2.")
    return tuple(sorted({int(word) for word in words}))


def _period(from_on: date | None, to_on: date | None) -> Period | None:
    if from_on is None:
        return None
    try:
        return Period(from_on=from_on, to_on=to_on or site_settings().programme.local_date(now()))
    except ValidationError:
        raise WrongUse("The period ends before it begins.") from None


async def _show_patient(client: HistoryClient, answer: HistoryAnswer, criteria: Criteria, wanted: _Wanted) -> int:
    """Show the report. If several persons are possible, find out which one is meant."""
    if answer.outcome == "choose":
        numbers = wanted.choose
        if not (numbers or wanted.json):
            _list(answer, criteria)
            numbers = await asyncio.to_thread(_read_choice, answer.persons)
        if numbers:
            answer = await client.choose(numbers)
    if wanted.add and answer.report is not None:
        if not set(wanted.add) <= {one.no for one in similar_to(answer.report, answer.persons)}:
            raise WrongUse("The report names no similar person with a number of --add. Ask without it first.")
        answer = await client.choose(wanted.add)
    answer = answer.model_copy(update={"animal": answer.animal or wanted.animal})
    if wanted.json:
        print_json(answer.model_dump(mode="json", exclude_none=True))
    elif answer.report is not None:
        _show(answer.report, answer.persons, answer.animal)
    elif answer.outcome != "choose":
        _say_why(answer, criteria)
    if answer.outcome == "choose":
        hint("To choose without being asked, ask again with --choose and the numbers.")
    elif answer.report and not wanted.add and similar_to(answer.report, answer.persons):
        hint("To include the fills of a similar person, ask again with --add and the number.")
    if wanted.html is not None:
        page = answer_page(answer, criteria, client.account, programme_name=site_settings().programme_name)
        await asyncio.to_thread(write_page, wanted.html, page)
        hint(f"The page is {wanted.html}. It contains patient data. Delete it when you do not need it any more.")
    return GOOD if answer.report else AT_FAULT


def write_page(file: Path, page: str) -> None:
    """Write a page with patient data. Only its owner can read a new file."""
    with writing(file) as out:
        out.write(page)


def _list(answer: HistoryAnswer, criteria: Criteria) -> None:
    print_list(
        "Which patient is it?",
        answer.persons,
        {
            "no": lambda one: one.no,
            "name": patient_name,
            "born": lambda one: inline(one.date_of_birth),
            "sex": lambda one: sex(one.gender),
            "town": lambda one: readable(one.town),
            "compared with your request": lambda one: "same" if one.is_exact else f"other {differences(one, criteria)}",
        },
        json=False,
    )
    for person in filter(among_listed, answer.persons):
        say_folded(f"{person.no}. {among_listed(person)}")
    if answer.text:
        hint(answer.text)


def _read_choice(listed: tuple[ListedPerson, ...]) -> tuple[int, ...]:
    """Read numbers from standard input. An empty line or other numbers choose nobody."""
    hint("Type the number, or several with commas if they are one patient. Press Enter to end.")
    given = {word.strip() for word in sys.stdin.readline().split(",")}
    chosen = tuple(one.no for one in listed if str(one.no) in given)
    return chosen if len(chosen) == len(given) else ()


def _say_why(answer: HistoryAnswer, criteria: Criteria) -> None:
    asked = f"{criteria.first_name} {criteria.last_name}, born {inline(criteria.date_of_birth)}"
    if answer.animal is not None:
        asked = f"an animal of {asked}"
    say(f"Nobody found for {asked}." if answer.outcome == "no-data" else f"There is no report for {asked}.")
    if answer.text:
        say_folded(answer.text)


def _show(report: HistoryReport, listed: Sequence[ListedPerson], animal: Animal | None) -> None:
    """Print the summary of the page, then the fills as a table, and who looked."""
    for line in report_summary(report, listed, animal).splitlines():
        say_folded(line.lstrip(), indent=line[: len(line) - len(line.lstrip())], rest=" " * 16) if line else say()
    say()
    shown = view(report)
    rows = [_cells(row, is_clinical=shown.is_clinical) for _, group in shown.groups for row in group]
    columns = ("no", "filled", "drug", "qty", "days", "until", "MME a day", "prescriber", "pharmacy", "note")
    print_table(counted(len(rows), "fill"), columns, rows)
    for one in report.alerts or ():
        say_folded(f"Alert of {inline(one.posted_at.date())} by {one.author} ({one.concern}): {one.text}")
    if report.access is not None:
        say()
        looked = [(inline(one.at.date()), one.name, one.role, one.on_behalf_of) for one in report.access]
        print_table("Who looked", ("day", "name", "role", "on behalf of"), looked, empty="nobody")
    _say_notices(report)


def _say_notices(report: HistoryReport) -> None:
    say()
    for notice in notices_of(report):
        say_folded(notice)


def _cells(row: Row, *, is_clinical: bool) -> tuple[object, ...]:
    fill = row.fill
    return (
        fill.no, inline(fill.filled_on), drug_name(fill), amount(fill),
        fill.days_supply if has_days(fill) else "unknown", brief(fill.ends_on) if has_end(fill) else "unknown",
        dose(fill) if is_clinical else "", readable(row.prescriber.name),
        readable(row.pharmacy.name), row.note,
    )  # fmt: skip


def _show_activity(report: HistoryReport) -> None:
    """Print the fills of a prescriber or a pharmacy, newest first."""
    days = f"{inline(report.period.from_on)} to {inline(report.period.to_on)}"
    columns = ("no", "filled", "patient", "born", "drug", "qty", "days", "prescription", "prescriber", "pharmacy")
    rows = [_activity_cells(report, fill) for fill in report.fills]
    print_table(f"{counted(len(rows), 'fill')} of {report.subject}, {days}", columns, rows)
    for caution in cautions_of(report):
        say_folded(caution.text)
    say_folded(included(report))
    _say_notices(report)


def _activity_cells(report: HistoryReport, fill: Fill) -> tuple[object, ...]:
    patient = (report.patients or ())[fill.identity - 1]
    prescriber, pharmacy = report.prescribers[fill.prescriber - 1], report.pharmacies[fill.pharmacy - 1]
    return (
        fill.no, inline(fill.filled_on), patient_name(patient), inline(patient.date_of_birth),
        drug_name(fill), amount(fill), fill.days_supply if has_days(fill) else "unknown", fill.prescription_number,
        readable(prescriber.name), readable(pharmacy.name),
    )  # fmt: skip
