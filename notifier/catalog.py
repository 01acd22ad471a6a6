"""The list of all notices. Each has a folder ``templates/<family>/<notice>/``.

A folder contains ``subject.txt``, ``body.txt``, ``body.html`` and ``notice.toml``. The last one has the entries of ``Template``.
Its ``[attachments]`` name a CSV file, the list of facts in it, and when it is attached: ``always``, or only ``when_cut``,
because the e-mail does not show all rows.
"""

from __future__ import annotations

import tomllib
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from types import MappingProxyType
from typing import Literal

from messages.errors import Misconfigured
from notifier.template_variables import ROWS_SHOWN, SHAPES, Fact, Table

TEMPLATES = Path(__file__).parent / "templates"
AUDIENCES = frozenset({"applicant", "user", "submitter", "requester", "practitioner", "administrators", "agency"})
LIST = "notices"
"""The fact of a notice that lists others. A row has ``title``, ``opening``, ``link`` and all facts of the other notice."""
_ATTACHED_FROM_ROWS = MappingProxyType({"always": 1, "when_cut": ROWS_SHOWN + 1})


@dataclass(frozen=True, slots=True)
class Template:
    """A notice without its texts.

    Args:
        name: ``<family>.<notice>``, as in the outbox.
        purpose: when it is sent, in one sentence.
        audience: who gets it.
        rule: the number of the rule that requires it.
        on_unknown: what to do if nobody knows whether it was sent. ``resend`` sends it once more with the same Message-ID.
            ``hold`` leaves the decision to an operator.
        deadline_days: for so many days it is worth sending.
        urgent: it is sent first, even if the recipient has reached the hourly limit, or if earlier e-mails came back.
        digest: it is sent regularly, so it has a List-Id.
        disclaimer: it is about prescription data, so it ends with the programme's disclaimer (rule 50).
        listed_in: if several such notices to one person are due at the same time, this notice replaces them and lists them.
        facts: what the texts need.
        tables: the CSV files to attach, by name.
        sample: made-up facts for a preview.
    """

    name: str
    purpose: str
    audience: str
    rule: int
    on_unknown: Literal["resend", "hold"]
    deadline_days: int
    facts: tuple[Fact, ...]
    tables: Mapping[str, Table]
    sample: Mapping[str, object]
    digest: bool = False
    disclaimer: bool = False
    urgent: bool = False
    listed_in: str = ""


def catalogue(folder: Path = TEMPLATES) -> tuple[Template, ...]:
    """Return all notices by name.

    Raises:
        Misconfigured: a ``notice.toml`` is wrong. The error names the notice and the entry.
    """
    return tuple(_read(file) for file in sorted(folder.glob("*/*/notice.toml")))


def _read(file: Path) -> Template:
    name = f"{file.parent.parent.name}.{file.parent.name}"
    try:
        entries = tomllib.loads(file.read_text("utf-8"))
        facts = _facts(entries.pop("facts", {}))
        template = Template(name=name, facts=facts, tables=_tables(entries.pop("attachments", {}), facts), **entries)
    except (OSError, tomllib.TOMLDecodeError, LookupError, TypeError, ValueError) as error:
        raise Misconfigured(f"notice {name}: notice.toml is wrong: {error}") from error
    if template.audience not in AUDIENCES or template.on_unknown not in ("resend", "hold"):
        raise Misconfigured(f"notice {name}: audience or on_unknown is none of the known words")
    return template


def _facts(declared: Mapping[str, object]) -> tuple[Fact, ...]:
    return tuple(_fact(name, shape) for name, shape in declared.items())


def _fact(name: str, shape: object) -> Fact:
    if isinstance(shape, Mapping):
        return Fact(name, "rows", fields=_facts(shape))
    if not isinstance(shape, str) or shape.removesuffix("?") not in SHAPES:
        raise ValueError(f"the fact {name} has no known shape")
    return Fact(name, shape.removesuffix("?"), optional=shape.endswith("?"))


def _tables(entries: Mapping[str, Mapping[str, str]], facts: tuple[Fact, ...]) -> Mapping[str, Table]:
    lists = {fact.name: fact for fact in facts if fact.shape == "rows"}
    return MappingProxyType(
        {file: Table(lists[one["list"]], _ATTACHED_FROM_ROWS[one["attached"]]) for file, one in entries.items()}
    )
