"""`pmp history`: request patient reports through RabbitMQ, as a portal does, and show the encrypted answers (rules 80–104).

If several people match, the answer's outcome is ``choose``, and it has a numbered list of them instead of a report. A
report may also name similar people, whose fills the user can add.
"""

import asyncio
import hashlib
import re
import sys
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from datetime import date
from pathlib import Path
from typing import Annotated, Literal

from cyclopts import App, Parameter
from pydantic import BaseModel, ValidationError

from frontends.cli.app import (
    DATE_PARAMETER,
    EXIT_FAILURE,
    EXIT_OK,
    AsJson,
    WrongUse,
    load_site_settings,
    require_broker_url,
)
from frontends.cli.bulk_actions import build_operator_app_id
from frontends.cli.output import print_json, print_line, print_wrapped
from frontends.cli.program_staff.history_output import (
    print_activity_report,
    print_candidates,
    print_missing_report,
    print_patient_report,
)
from frontends.cli.replies import print_reply
from frontends.cli.usage_errors import check_account_id
from frontends.command_support.files import check_writable, open_for_writing, read_file_bytes
from frontends.command_support.terminal import print_stderr
from frontends.patient_report.gaps import list_similar_persons
from frontends.patient_report.page import answer_page
from frontends.patient_report.wording import with_time_zone
from handlers.secrets import Vault
from messages.card import CardChecked
from messages.history import Animal, Criteria, HistoryActivityRequested, HistoryCopyRequested, IdentityDocument, Period
from messages.history_report import HistoryAnswer, ListedPerson
from workers.client import Publisher
from workers.factory import now
from workers.history_client import HistoryClient, NotAnswered
from workers.settings import Settings

app = App(name="history", help="Request patient reports as a user of the program.")


Last = Annotated[str, Parameter(help="The patient's last name.")]
First = Annotated[str, Parameter(help="The patient's first name. If the patient has only one name, enter FNU.")]
Middle = Annotated[
    str, Parameter(help="The patient's middle name or initial, to distinguish patients with the same name.")
]
Sex = Annotated[Literal["F", "M"] | None, Parameter(name="--sex", help="The patient's sex, if known.")]
Choose = Annotated[str, Parameter(help="If several patients match, the numbers of those to include, such as 1 or 1,2.")]
Born = Annotated[date, DATE_PARAMETER, Parameter(help="The patient's date of birth, such as 1980-01-31 or 1/31/1980.")]
Zip = Annotated[str, Parameter(name="--zip", help="The patient's ZIP code, if known.")]
Account = Annotated[
    str,
    Parameter(
        name="--as",
        validator=check_account_id,
        help="The ID of the requesting account. The request is recorded under it, with your name as the operator.",
    ),
]
Html = Annotated[Path | None, Parameter(help="Save the result to this file as a printable HTML page.")]
FromOn = Annotated[date | None, DATE_PARAMETER, Parameter(help="The start date. Default: the last 90 days are shown.")]
ToOn = Annotated[date | None, DATE_PARAMETER, Parameter(help="The end date. Default: today, or the date of death.")]


@dataclass(frozen=True, slots=True)
class _ReportOptions:
    """The choices that the user made in advance, and the output formats."""

    choose: tuple[int, ...]
    """The numbers of the people to choose if several match."""
    add: tuple[int, ...]
    """The numbers of the similar people whose fills are added to the report."""
    html: Path | None
    json: bool
    animal: Animal | None = None

    def __post_init__(self) -> None:
        if self.html is not None:
            check_writable(self.html)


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
    add: Annotated[
        str, Parameter(help="The numbers of similar patients whose fills should be included in the report.")
    ] = "",
    animal: Annotated[
        str | None,
        Parameter(help='The name of the animal, or "" for any animal. The other options then describe the owner.'),
    ] = None,
    animal_born: Annotated[date | None, DATE_PARAMETER, Parameter(help="The animal's date of birth, if known.")] = None,
    from_on: Annotated[
        date | None, DATE_PARAMETER, Parameter(help="The start date. Default: the start of the standard report period.")
    ] = None,
    to_on: ToOn = None,
    on_behalf_of: Annotated[str, Parameter(help="The supervisor's account, for a request by a delegate.")] = "",
    reason: Annotated[str, Parameter(help="The reason, for a request by an administrator.")] = "",
    case_number: Annotated[
        str, Parameter(help="The case number, for a request by an investigator or medical examiner.")
    ] = "",
    died: Annotated[
        date | None, DATE_PARAMETER, Parameter(help="The date of death, for a request by a medical examiner.")
    ] = None,
    html: Html = None,
    json: AsJson = False,
) -> int:
    """Show a patient report.

    The request is sent through RabbitMQ, as it is from a portal, and the reply is encrypted so that only you can read
    it. If several patients match, you are prompted to choose, unless you use --choose or --json. If the report lists a
    similar patient who is the same person, run the command again with --add.

    Exit code 1: no report was produced. The output explains what to do.
    """
    settings = load_site_settings()
    options = _ReportOptions(
        choose=_parse_person_numbers(choose, "--choose"),
        add=_parse_person_numbers(add, "--add"),
        html=html,
        json=json,
        animal=_build_animal(animal, animal_born),
    )
    request_fields = {
        "on_behalf_of": on_behalf_of or None,
        "reason": reason or None,
        "case_number": case_number or None,
        "date_of_death": died,
        "period": _build_period(from_on, to_on, settings, died=died),
        "animal": options.animal,
    }
    criteria = _build_criteria(last, first, born, zip_code, middle, gender)

    async def send_request(client: HistoryClient) -> int:
        answer = await client.request(criteria, **request_fields)
        return await _show_patient(client, answer, criteria, options, settings)

    return await _run_request(settings, account, send_request, json=json)


@app.command
async def fills(
    *,
    account: Account,
    prescriber: Annotated[str, Parameter(help="A prescriber's DEA number or NPI. For administrators only.")] = "",
    pharmacy: Annotated[str, Parameter(help="A pharmacy's identification number. For administrators only.")] = "",
    reason: Annotated[str, Parameter(help="The reason, for a request by an administrator.")] = "",
    from_on: FromOn = None,
    to_on: ToOn = None,
    json: AsJson = False,
) -> int:
    """List all fills that pharmacies reported under a prescriber's own identification numbers.

    Administrators can list the fills of any prescriber or pharmacy.
    """
    settings = load_site_settings()
    request_fields = {"prescriber": prescriber or None, "pharmacy": pharmacy or None, "reason": reason or None}
    period = _build_period(from_on, to_on, settings)

    async def send_request(client: HistoryClient) -> int:
        answer = await client.ask(HistoryActivityRequested, **request_fields, period=period)
        if json:
            _print_as_json(answer)
        else:
            if answer.report is not None:
                print_activity_report(answer.report)
            if answer.text:
                print_wrapped(answer.text)
        return EXIT_OK if answer.report else EXIT_FAILURE

    return await _run_request(settings, account, send_request, json=json)


@app.command
async def copy(
    *,
    last: Last,
    first: First,
    born: Born,
    account: Account,
    document: Annotated[Path, Parameter(help="A scan of the patient's identity document. Only its hash is sent.")],
    document_kind: Annotated[
        Literal["drivers_license", "state_id", "passport", "other"], Parameter(help="The type of identity document.")
    ],
    zip_code: Zip = "",
    middle: Middle = "",
    gender: Sex = None,
    choose: Choose = "",
    html: Html = None,
    json: AsJson = False,
) -> int:
    """Create the patient's copy of a report, including who accessed the patient's records. For administrators only."""
    criteria = _build_criteria(last, first, born, zip_code, middle, gender)
    options = _ReportOptions(choose=_parse_person_numbers(choose, "--choose"), add=(), html=html, json=json)
    sha256 = hashlib.sha256(read_file_bytes(document)).hexdigest()
    identity_document = IdentityDocument(kind=document_kind, sha256=sha256)
    settings = load_site_settings()

    async def send_request(client: HistoryClient) -> int:
        answer = await client.ask(HistoryCopyRequested, patient=criteria, identity_document=identity_document)
        return await _show_patient(client, answer, criteria, options, settings)

    return await _run_request(settings, account, send_request, json=json)


@app.command
async def card(
    card_number: Annotated[str, Parameter(help="The number on a medical marijuana card.")],
    /,
    *,
    born: Annotated[
        date, DATE_PARAMETER, Parameter(help="The cardholder's date of birth, such as 1980-01-31 or 1/31/1980.")
    ],
    account: Account,
    json: AsJson = False,
) -> int:
    """Verify a medical marijuana card. For Medical Marijuana Registry users only.

    Exit code 1: the card is not valid.
    """
    settings = load_site_settings()

    async def send_request(client: HistoryClient) -> int:
        answer = await client.ask(CardChecked, number=card_number, date_of_birth=born)
        if json:
            _print_as_json(answer)
        else:
            print_line(answer.text or f"The card is {answer.card}.")
        return EXIT_OK if answer.card == "valid" else EXIT_FAILURE

    return await _run_request(settings, account, send_request, json=json)


async def _run_request(
    settings: Settings, account: str, send_request: Callable[[HistoryClient], Awaitable[int]], *, json: bool
) -> int:
    """Call ``send_request`` with a client for the account, and return its exit code. If the workers refuse, print why."""
    vault = Vault(settings.private_keys())
    # The publisher encrypts any secrets in a message to this public key.
    key = vault.sealing_key if vault.can_seal else None
    try:
        async with Publisher(
            require_broker_url(settings), app_id=build_operator_app_id(settings), sealing_key=key
        ) as publisher:
            return await send_request(HistoryClient(publisher, account))
    except NotAnswered as refused:
        if json:
            _print_as_json(refused.answer)
        else:
            print_reply("Request", refused.answer)
        return EXIT_FAILURE


def _print_as_json(answer: BaseModel) -> None:
    print_json(answer.model_dump(mode="json", exclude_none=True))


def _build_criteria(
    last: str, first: str, born: date, zip_code: str, middle: str, gender: Literal["F", "M"] | None
) -> Criteria:
    try:
        return Criteria(
            last_name=last,
            first_name=first,
            date_of_birth=born,
            zip=zip_code or None,
            middle_name=middle or None,
            gender=gender,
        )
    except ValidationError:
        raise WrongUse(
            "Enter the first and last name, and the date of birth in the format 1980-01-31. If the "
            "patient has only one name, use --first FNU."
        ) from None


def _build_animal(name: str | None, born: date | None) -> Animal | None:
    if name is None and born is None:
        return None
    try:
        return Animal(name=name or None, date_of_birth=born)
    except ValidationError:
        raise WrongUse(
            "--animal must be a short, single-line name, and --animal-born must be a date such as 2019-04-01."
        ) from None


def _parse_person_numbers(text: str, flag: str) -> tuple[int, ...]:
    words = text.replace(",", " ").split()
    if not all(re.fullmatch("[1-9]|10", word) for word in words):
        raise WrongUse(f"{flag} must be one or more patient numbers from 1 to 10, such as 1 or 1,2.")
    return tuple(sorted({int(word) for word in words}))


def _build_period(
    from_on: date | None, to_on: date | None, settings: Settings, *, died: date | None = None
) -> Period | None:
    if from_on is None:
        if to_on is not None:
            raise WrongUse("--to-on requires --from-on.")
        return None
    try:
        return Period(from_on=from_on, to_on=to_on or died or settings.programme.local_date(now()))
    except ValidationError:
        end_option = "--died" if died and not to_on else "--to-on"
        raise WrongUse(f"The end date ({end_option}) must not be before the start date (--from-on).") from None


async def _show_patient(
    client: HistoryClient, answer: HistoryAnswer, criteria: Criteria, options: _ReportOptions, settings: Settings
) -> int:
    """Resolve which people are meant, show the final answer, and return the exit code."""
    answer = await _resolve_patients(client, answer, criteria, options)
    # The output names the requested animal even if the reply does not.
    answer = answer.model_copy(update={"animal": answer.animal or options.animal})
    if answer.report is not None:  # The reply has only UTC offsets, but people expect the name of the time zone.
        report = with_time_zone(answer.report, settings.programme.zone)
        answer = answer.model_copy(update={"report": report})
    _print_answer(answer, criteria, options)
    if options.html is not None:
        page = answer_page(answer, criteria, client.account, programme_name=settings.programme_name)
        await asyncio.to_thread(write_page, options.html, page)
        print_stderr(
            f"The page was saved to {options.html}. It contains patient data, so delete it when you no longer need it."
        )
    return EXIT_OK if answer.report else EXIT_FAILURE


async def _resolve_patients(
    client: HistoryClient, answer: HistoryAnswer, criteria: Criteria, options: _ReportOptions
) -> HistoryAnswer:
    """Return the answer after the user has chosen among several matches, and has added similar people."""
    if answer.outcome == "choose":
        answer = await _choose_patient(client, answer, criteria, options)
    if options.add and answer.report is not None:
        similar_numbers = {person.no for person in list_similar_persons(answer.report, answer.persons)}
        if not set(options.add) <= similar_numbers:
            raise WrongUse(
                "A number in --add does not match any similar patient in the report. Run the "
                "command without --add to see the numbers."
            )
        # Choosing similar people repeats the report with their fills included.
        answer = await client.choose(options.add)
    return answer


async def _choose_patient(
    client: HistoryClient, answer: HistoryAnswer, criteria: Criteria, options: _ReportOptions
) -> HistoryAnswer:
    """Return the answer for the people whom the user chooses, or the same answer if the user chooses nobody."""
    numbers = options.choose
    if not numbers and not options.json:
        print_candidates(answer, criteria)
        numbers = await asyncio.to_thread(_read_choice, answer.persons)
    return await client.choose(numbers) if numbers else answer


def _print_answer(answer: HistoryAnswer, criteria: Criteria, options: _ReportOptions) -> None:
    if options.json:
        _print_as_json(answer)
    elif answer.report is not None:
        print_patient_report(answer.report, answer.persons, answer.animal)
    elif answer.outcome != "choose":
        print_missing_report(answer, criteria)
    if answer.outcome == "choose":
        print_stderr("To select a patient without being prompted, run the command again with --choose and the numbers.")
    elif answer.report and not options.add and list_similar_persons(answer.report, answer.persons):
        print_stderr("To include a similar patient's fills, run the command again with --add and the patient's number.")
    # A notice is not part of the output that the patient gets.
    if answer.homes:
        print_stderr(f"Release these records only if all of these are the patient's: {'; '.join(answer.homes)}.")
    if answer.possible_matches is not None or answer.withholding_cases:
        commands = "".join(f" See `pmp patients show {number}`." for number in answer.possible_matches or ())
        print_stderr(f"{answer.text}{commands}" if answer.report or options.json else commands.strip())


def write_page(file: Path, page: str) -> None:
    """Write a page with patient data. Only its owner can read a new file."""
    with open_for_writing(file) as out:
        out.write(page)


def _read_choice(candidates: tuple[ListedPerson, ...]) -> tuple[int, ...]:
    """Read numbers from standard input. An empty line or other numbers choose nobody."""
    print_stderr(
        "Enter a number, or several numbers separated by commas if they are the same patient. Leave blank to cancel."
    )
    typed_numbers = {word.strip() for word in sys.stdin.readline().split(",")}
    chosen = tuple(person.no for person in candidates if str(person.no) in typed_numbers)
    return chosen if len(chosen) == len(typed_numbers) else ()
