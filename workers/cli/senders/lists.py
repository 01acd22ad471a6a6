"""`pmp lists`: read a list through RabbitMQ, as a portal or a pharmacy does."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import Annotated, get_args

from cyclopts import Parameter
from pydantic import BaseModel

from handlers.lists.owners import READERS
from handlers.lists.reading import readable
from handlers.registry import handlers
from messages.dispensation import DispensationListRequested
from messages.list import PUBLIC_LISTS, LinkedPerson, ListedPatient, ListedStep, ListName, ListPage, ListRequested
from messages.lists.today import TodayRow
from workers.cli.app import AT_FAULT, GOOD, AsJson, WrongUse, broker_url, site_settings
from workers.cli.output import hint, moment, print_json, print_list, print_table
from workers.cli.program_staff.submissions import show_answer
from workers.client import Publisher
from workers.command_support.files import APP_ID
from workers.history_client import NotAnswered, ask_privately
from workers.patient_report.wording import inline
from workers.patient_report.wording import readable as readable_name

_SECONDS = 30.0


async def lists(
    name: Annotated[ListName | None, Parameter(help="The list. Without it, all lists are named.")] = None,
    /,
    *,
    account: Annotated[str, Parameter(name="--as", help="The account that reads.")] = "",
    applicant: Annotated[str, Parameter(help="The registration whose applicant reads.")] = "",
    administrator: Annotated[str, Parameter(help="The e-mail address of the administrator who reads.")] = "",
    staff: Annotated[str, Parameter(help="The e-mail address of the member of support who reads.")] = "",
    address: Annotated[str, Parameter(help="The e-mail address of someone who reads without an account.")] = "",
    on_behalf_of: Annotated[str, Parameter(help="The supervisor's account, if a delegate reads.")] = "",
    only: Annotated[str, Parameter(help="Only the row with this id.")] = "",
    state: Annotated[str, Parameter(help="Only rows in this state, if the list has states.")] = "",
    search: Annotated[str, Parameter(help="A name, address or number, if the list can be searched.")] = "",
    after: Annotated[str, Parameter(help="The next page. The page before says which value to use.")] = "",
    json: AsJson = False,
) -> int:
    """Show one page of a list. Without a person, your broker user reads its own list, as a pharmacy does.

    Exit code 1: the reader may not see this list.
    """
    if name is None:
        _list_all(json=json)
        return GOOD
    people = [account, applicant, administrator, staff, address]
    if sum(map(bool, people)) > 1:
        raise WrongUse("Give one of --as, --applicant, --administrator, --staff and --address.")
    if (state or search) and not any(people) and name not in PUBLIC_LISTS:
        raise WrongUse("--state and --search need a person who reads, such as --administrator.")
    async with Publisher(broker_url(site_settings()), app_id=APP_ID) as publisher:
        try:
            if any(people) or name in PUBLIC_LISTS:
                page = await ask_privately(
                    publisher, ListRequested, ListPage, list=name, reader=account or None, applicant=applicant or None,
                    administrator=administrator or None, on_behalf_of=on_behalf_of or None, only=only or None,
                    after=after or None, staff=staff or None, address=address or None, state=state or None,
                    search=search or None,
                )  # fmt: skip
            else:
                page = await _own_page(publisher, name, only=only, after=after)
        except NotAnswered as refused:
            show_answer("List", refused.answer)
            return AT_FAULT
    if json:
        print_json(page.model_dump(mode="json", exclude_none=True))
    else:
        _show(page)
    return GOOD


async def _own_page(publisher: Publisher, name: ListName, *, only: str, after: str) -> ListPage:
    if name not in get_args(DispensationListRequested.model_fields["list"].annotation):
        raise WrongUse("Say who reads this list. `pmp lists` shows which option it needs.")
    question = {"list": name, "only": only or None, "after": after or None}
    answer = await publisher.ask(DispensationListRequested.model_validate(question), timeout_seconds=_SECONDS)
    if answer.result is None:
        raise NotAnswered(answer)
    return ListPage.model_validate(answer.result, strict=False)


def _list_all(*, json: bool) -> None:
    handlers()
    rows = [
        {
            "list": name,
            "content": (one.build.__doc__ or "").rstrip("."),
            "reader": _as_options(READERS[one.owners.__name__]),
        }
        for name, one in sorted(readable.items())
    ]
    print_list("Lists", rows, {name: name for name in ("list", "content", "reader")}, json=json)


def _as_options(readers: str) -> str:
    """Return a text about fields with the options of this command instead."""
    options = {
        "`reader`": "--as", "`applicant`": "--applicant", "`administrator`": "--administrator", "`staff`": "--staff",
        "`address`": "--address",
        "`on_behalf_of`": "--on-behalf-of", "the sender itself": "no option: your broker user",
    }  # fmt: skip
    for field, option in options.items():
        readers = readers.replace(field, option)
    return readers


def _show(page: ListPage) -> None:
    """Print a table of the fields that fit into one. --json has all."""
    columns = list(type(page.items[0]).model_fields) if page.items else []
    rows = [[_cell(getattr(one, column)) for column in columns] for one in page.items]
    print_table(page.list.replace("_", " ").capitalize(), [name.replace("_", " ") for name in columns], rows)
    if page.next:
        hint(f"There are more: add --after '{page.next}'.")


def _cell(value: object) -> object:
    cell = value
    match value:
        case ListedPatient():
            born = f", born {inline(value.date_of_birth)}" if value.date_of_birth else ""
            cell = f"{readable_name(value.first_name)} {readable_name(value.last_name)}{born}"
        case LinkedPerson():
            cell = f"{value.name} ({value.id})"
        case Mapping():  # a report, or a fault in one
            cell = value.get("text") or value.get("message")
        case datetime():
            cell = moment(value.isoformat())
        case tuple():
            cell = "; ".join(str(text) for one in value if (text := _cell(one)))
        case ListedStep():
            cell = f"{value.act}: {value.text}" if value.text else value.act
        case TodayRow():
            cell = f"{value.name or value.reference}: {value.text}" if value.reference else value.text
        case bool():
            cell = "yes" if value else None
        case BaseModel():  # only --json has it
            cell = None
    return cell
