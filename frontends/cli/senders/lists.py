"""`pmp lists`: read a list through RabbitMQ, as a portal or a pharmacy does.

A request on behalf of a person, or for a public list, gets an encrypted reply. Without a person, the broker user reads
one of its own lists, as a pharmacy does.
"""

from collections.abc import Iterable, Mapping
from datetime import date, datetime
from typing import Annotated, get_args

from cyclopts import Parameter
from pydantic import BaseModel

from frontends.cli.app import EXIT_FAILURE, EXIT_OK, AsJson, WrongUse, load_site_settings, require_broker_url
from frontends.cli.bulk_actions import build_operator_app_id
from frontends.cli.output import format_table_time, print_json, print_line, print_list, print_table, print_wrapped
from frontends.cli.replies import print_reply
from frontends.cli.usage_errors import check_account_id
from frontends.command_support.terminal import print_stderr
from frontends.patient_report.wording import format_inline_date
from frontends.patient_report.wording import readable as readable_name
from handlers.lists.owners import READERS
from handlers.lists.reading import REGISTERED_LISTS
from handlers.program.dates import format_count
from handlers.registry import handlers
from messages.dispensation import DispensationListRequested
from messages.list import PUBLIC_LISTS, LinkedPerson, ListedPatient, ListedStep, ListName, ListPage, ListRequested
from messages.lists.today import TodayRow, TodaySection
from workers.client import Publisher
from workers.history_client import NotAnswered, ask_privately

_TIMEOUT_SECONDS = 30.0


async def lists(
    name: Annotated[
        ListName | None, Parameter(help="The name of the list. Omit it to see all available lists.")
    ] = None,
    /,
    *,
    account: Annotated[
        str, Parameter(name="--as", validator=check_account_id, help="View the list as the account with this ID.")
    ] = "",
    applicant: Annotated[str, Parameter(help="View the list as the applicant with this registration ID.")] = "",
    administrator: Annotated[str, Parameter(help="View the list as the administrator with this email address.")] = "",
    staff: Annotated[str, Parameter(help="View the list as the help desk staff member with this email address.")] = "",
    address: Annotated[str, Parameter(help="View the list as a person with this email address and no account.")] = "",
    on_behalf_of: Annotated[str, Parameter(help="The supervisor's account, when viewing the list as a delegate.")] = "",
    only: Annotated[str, Parameter(help="Show only the row with this ID.")] = "",
    state: Annotated[str, Parameter(help="Filter by state, if the list has states.")] = "",
    search: Annotated[str, Parameter(help="A name, address or number to search for, if the list is searchable.")] = "",
    from_on: Annotated[
        date | None, Parameter(name="--from", help="The first date filled, for the list records.")
    ] = None,
    to_on: Annotated[date | None, Parameter(name="--to", help="The last date filled, for the list records.")] = None,
    after: Annotated[str, Parameter(help="Show the next page, using the value printed below the previous page.")] = "",
    json: AsJson = False,
) -> int:
    """Show one page of a list. If no user is specified, your broker user's own list is shown, as for a pharmacy.

    Exit code 1: the user does not have permission to view this list.
    """
    people = {
        "reader": account,
        "applicant": applicant,
        "administrator": administrator,
        "staff": staff,
        "address": address,
    }
    page_options = {"only": only or None, "after": after or None, "from_on": from_on, "to_on": to_on}
    options = {**people, **page_options, "on_behalf_of": on_behalf_of, "state": state, "search": search}
    if name is None:
        if any(options.values()):
            print_stderr("warning: The options have no effect without the name of a list.")
        _print_available_lists(json=json)
        return EXIT_OK
    is_own_list = _check_viewer(name, people.values(), is_filtered=bool(state or search), on_behalf_of=on_behalf_of)
    request_fields = {field: value or None for field, value in options.items()}
    settings = load_site_settings()
    async with Publisher(require_broker_url(settings), app_id=build_operator_app_id(settings)) as publisher:
        try:
            if is_own_list:
                page = await _request_own_page(publisher, name, page_options)
            else:
                # This sends a ``ListRequested`` with these fields, and decrypts the reply into a ``ListPage``.
                page = await ask_privately(publisher, ListRequested, ListPage, list=name, **request_fields)
        except NotAnswered as refusal:
            print_reply("List", refusal.answer)
            if refusal.answer.code == "field_missing" and refusal.answer.field not in page_options:
                _print_readers(name)
            return EXIT_FAILURE
    if json:
        print_json(page.model_dump(mode="json", exclude_none=True))
    else:
        _show(page)
    return EXIT_OK


def _check_viewer(name: ListName, people: Iterable[str], *, is_filtered: bool, on_behalf_of: str) -> bool:
    """Refuse options that do not fit together. Return whether the list is the broker user's own."""
    named_people = [person for person in people if person]
    if len(named_people) > 1:
        raise WrongUse("Specify only one of --as, --applicant, --administrator, --staff and --address.")
    is_own_list = not named_people and name not in PUBLIC_LISTS
    if is_own_list and is_filtered:
        raise WrongUse("--state and --search require an option that specifies a user, such as --administrator.")
    if is_own_list and on_behalf_of:
        print_stderr("warning: --on-behalf-of has no effect without --as and the delegate's account.")
    return is_own_list


async def _request_own_page(publisher: Publisher, name: ListName, options: Mapping[str, object]) -> ListPage:
    pharmacy_lists = get_args(DispensationListRequested.model_fields["list"].annotation)
    if name not in pharmacy_lists:
        _print_readers(name)
        raise WrongUse("Specify the user who is viewing this list. Run `pmp lists` to see which option is required.")
    question = {"list": name, **options}
    answer = await publisher.ask(DispensationListRequested.model_validate(question), timeout_seconds=_TIMEOUT_SECONDS)
    if answer.result is None:
        raise NotAnswered(answer)
    return ListPage.model_validate(answer.result, strict=False)


def _print_readers(name: str) -> None:
    """Say which option a list needs. Similar lists are included, because staff have their own, such as ``open_tickets``."""
    for row in _describe_lists():
        if name in row["list"]:
            print_stderr(f"The list {row['list']} is for {row['reader']}.")


def _print_available_lists(*, json: bool) -> None:
    print_list("Lists", _describe_lists(), {name: name for name in ("list", "content", "reader")}, json=json)


def _describe_lists() -> list[dict[str, str]]:
    handlers()  # Importing the handlers registers their lists.
    # ``build`` is the function that produces a list. ``owners`` decides who may read it, which ``READERS`` puts into words.
    return [
        {
            "list": name,
            "content": (definition.build.__doc__ or "").rstrip("."),
            "reader": _replace_fields_with_options(READERS[definition.owners.__name__]),
        }
        for name, definition in sorted(REGISTERED_LISTS.items())
    ]


def _replace_fields_with_options(readers: str) -> str:
    """Return a text about fields with the options of this command instead."""
    options = {
        "`reader`": "--as",
        "`applicant`": "--applicant",
        "`administrator`": "--administrator",
        "`staff`": "--staff",
        "`address`": "--address",
        "`on_behalf_of`": "--on-behalf-of",
        "the sender itself": "no option: your broker user",
    }
    for field, option in options.items():
        readers = readers.replace(field, option)
    return readers


def _show(page: ListPage) -> None:
    if sections := [item for item in page.items if isinstance(item, TodaySection)]:
        for section in sections:
            _print_section(section)
    else:
        _print_items(page)
    if page.next:
        print_stderr(f"To see more, add --after '{page.next}'.")


def _print_section(section: TodaySection) -> None:
    """Print a section of the Dashboard as the daily email shows it."""
    print_wrapped(f"{section.title} ({section.number})" if section.number else section.title)
    print_wrapped(section.to_do, indent="  ")
    for row in section.rows:
        print_wrapped(_format_task(row), indent="  - ", rest="    ")
    if section.left_out:
        print_wrapped(f"and {section.left_out} more in --only {section.key}", indent="  ")
    print_line()


def _print_items(page: ListPage) -> None:
    """Print a table of the fields that fit into one. --json has all."""
    columns = [name for name in type(page.items[0]).model_fields if name != "cursor"] if page.items else []
    rows = [[_format_cell(getattr(item, column)) for column in columns] for item in page.items]
    print_table(page.list.replace("_", " ").capitalize(), [name.replace("_", " ") for name in columns], rows)


def _format_patient(patient: ListedPatient) -> str:
    born = f", born {format_inline_date(patient.date_of_birth)}" if patient.date_of_birth else ""
    return f"{readable_name(patient.first_name)} {readable_name(patient.last_name)}{born}"


def _format_cell(value: object) -> object:
    cell = value
    match value:
        case ListedPatient():
            cell = _format_patient(value)
        case LinkedPerson():
            cell = f"{value.name} ({value.id})"
        case Mapping():  # a file status report, or a validation error in one
            cell = value.get("text") or value.get("message")
        case datetime():
            cell = format_table_time(value)
        case tuple():
            item_cells = [_format_cell(item) for item in value]
            cell = "; ".join(str(item_cell) for item_cell in item_cells if item_cell)
        case ListedStep():
            cell = f"{value.act}: {value.text}" if value.text else value.act
        case bool():
            cell = "yes" if value else None
        case BaseModel():  # only --json has it
            cell = None
    return cell


def _format_task(row: TodayRow) -> str:
    text = f"{row.name or row.reference}: {row.text}" if row.reference else row.text
    return f"{text} (waiting for {format_count(row.age_days, 'day')})" if row.age_days else text
