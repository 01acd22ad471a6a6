"""The catalog of all notices. A notice is a type of email, and a fact is one of its template variables.

Each notice has a folder ``templates/<family>/<notice>/`` with ``subject.txt``, ``body.txt``, ``body.html`` and ``notice.toml``.
The last one has the fields of ``Template``. Its ``[facts]`` declare the shape (type) of each variable, with ``?`` if it is
optional (a table has it after its name). Its ``[attachments]`` name a CSV file, the list variable that fills it, and when it is
attached: ``always``, or only ``when_cut``, which means that the email itself does not show all rows.
"""

import tomllib
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from types import MappingProxyType
from typing import Literal

from messages.errors import Misconfigured
from notifier._csv_attachments import CsvAttachmentRule
from notifier.template_variables import ROWS_SHOWN, SHAPES, Fact

TEMPLATES = Path(__file__).parent / "templates"
AUDIENCES = frozenset({"applicant", "user", "submitter", "requester", "practitioner", "administrators", "agency"})
LIST_VARIABLE = "notices"
"""The variable of a notice that combines others. Each row has ``title``, ``opening``, ``link`` and the other's variables."""
_MIN_ROWS_TO_ATTACH = MappingProxyType({"always": 1, "when_cut": ROWS_SHOWN + 1})


@dataclass(frozen=True, slots=True)
class Template:
    """The metadata of a notice, from its ``notice.toml``.

    Args:
        name: ``<family>.<notice>``, as in the outbox.
        purpose: when it is sent, in one sentence.
        audience: who gets it.
        rule: the number of the rule that requires it.
        on_unknown: what to do if it is unknown whether it was sent. ``resend`` sends it once more with the same Message-ID.
            ``hold`` leaves the decision to an operator.
        deadline_days: for how many days it is worth sending.
        urgent: it is sent first, even if the recipient has reached the hourly limit, or if earlier emails bounced.
        digest: it is sent regularly, so it has a List-Id.
        disclaimer: it is about prescription data, so it ends with the program's disclaimer (rule 50).
        listed_in: the notice that replaces and lists several of these, if they are due for one person at the same time.
        facts: the declarations of the template variables.
        tables: the CSV files to attach, by name.
        sample: fictitious values of the variables, for a preview.
    """

    name: str
    purpose: str
    audience: str
    rule: int
    on_unknown: Literal["resend", "hold"]
    deadline_days: int
    facts: tuple[Fact, ...]
    tables: Mapping[str, CsvAttachmentRule]
    sample: Mapping[str, object]
    digest: bool = False
    disclaimer: bool = False
    urgent: bool = False
    listed_in: str = ""


def load_catalog(folder: Path = TEMPLATES) -> tuple[Template, ...]:
    """Return all notices by name.

    Raises:
        Misconfigured: a ``notice.toml`` is wrong. The error names the notice and the entry.
    """
    return tuple(_read_template(file) for file in sorted(folder.glob("*/*/notice.toml")))


def _read_template(file: Path) -> Template:
    name = f"{file.parent.parent.name}.{file.parent.name}"
    try:
        entries = tomllib.loads(file.read_text("utf-8"))
        facts = _parse_variables(entries.pop("facts", {}))
        tables = _parse_attachments(entries.pop("attachments", {}), facts)
        template = Template(name=name, facts=facts, tables=tables, **entries)
    except (OSError, tomllib.TOMLDecodeError, LookupError, TypeError, ValueError) as error:
        raise Misconfigured(f"email template {name}: notice.toml is invalid: {error}") from error
    if template.audience not in AUDIENCES or template.on_unknown not in ("resend", "hold"):
        raise Misconfigured(f"email template {name}: audience or on_unknown has an invalid value")
    return template


def _parse_variables(declared: Mapping[str, object]) -> tuple[Fact, ...]:
    return tuple(_parse_variable(name, shape) for name, shape in declared.items())


def _parse_variable(name: str, shape: object) -> Fact:
    if isinstance(shape, Mapping):
        return Fact(name.removesuffix("?"), shape="rows", optional=name.endswith("?"), fields=_parse_variables(shape))
    if not isinstance(shape, str) or shape.removesuffix("?") not in SHAPES:
        raise ValueError(f"the variable {name} has an unknown type")
    return Fact(name, shape.removesuffix("?"), optional=shape.endswith("?"))


def _parse_attachments(
    entries: Mapping[str, Mapping[str, str]], facts: tuple[Fact, ...]
) -> Mapping[str, CsvAttachmentRule]:
    list_variables = {fact.name: fact for fact in facts if fact.shape == "rows"}
    tables = {}
    for file_name, attachment in entries.items():
        variable = list_variables[attachment["list"]]
        tables[file_name] = CsvAttachmentRule(variable, from_rows=_MIN_ROWS_TO_ATTACH[attachment["attached"]])
    return MappingProxyType(tables)
