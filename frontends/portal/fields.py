"""Define the types of form fields. Each reads its value from the posted data, and ``templates/ui.html`` renders it.

A form is sent to the back end as a message, so fields are named after the message's fields.
"""

import re
from collections.abc import Mapping
from dataclasses import KW_ONLY, dataclass, field
from datetime import date
from typing import Any, ClassVar, override

from frontends.portal.form_data import SECRET_INPUT_PREFIX, FormData, Upload
from frontends.portal.text_input import parse_addresses
from frontends.portal.wording import describe_missing_value, format_size
from messages.values.identifiers import FIRST_YEAR
from messages.values.typed import parse_date_parts

_PASSWORD_BYTES_MAX = 1024
"""An encrypted secret in a message cannot be much longer."""
_DATE_PARTS = ("month", "day", "year")
_IF_ONE_NAME = {
    "first_name": "If the person has only one name, enter FNU (“first name unknown”) here.",
    "last_name": "If the person has only one name, enter it here.",
}


class Mistake(Exception):
    """The input cannot be parsed. The exception's text tells the user what to do."""


@dataclass(frozen=True)
class Field:
    """One question of a form. ``name`` is the message's field, with dots for nested models: ``patient.last_name``."""

    widget: ClassVar[str]
    """Selects how the template renders the field."""
    name: str
    label: str = ""
    _: KW_ONLY
    hint: str = ""
    is_optional: bool = False
    is_sent: bool = True
    """False if only the page needs the value, such as a confirmation."""
    errors: Mapping[str, str] = field(default_factory=dict)
    """Error messages by error code. A rejection with such a code is shown here. ``missing`` is for an empty field."""

    @property
    def input_name(self) -> str:
        """Return the name in the HTML form."""
        return self.name

    @property
    def if_missing(self) -> str:
        """Return the error for a required field without a value."""
        return describe_missing_value(self.label, "Enter")

    def read(self, posted: FormData) -> Any:
        """Return the value, or None if there is none.

        Raises:
            Mistake: it cannot be read.
        """
        return posted.get(self.input_name).replace("\r\n", "\n").strip() or None

    def inputs(self, value: Any) -> list[tuple[str, str]]:
        """Return the name and the text of each HTML input that displays this value."""
        return [(self.input_name, str(value))]


@dataclass(frozen=True, kw_only=True)
class Text(Field):
    """A text input, or a text area if ``rows`` is set."""

    widget = "text"
    type: str = "text"
    autocomplete: str = "off"
    rows: int = 0
    is_short: bool = False
    """Whether the input is narrow, as for a ZIP code."""
    is_numeric: bool = False
    """Whether phones show a number pad."""
    suggestions: tuple[str, ...] = ()
    """Answers that the browser offers. Any other is accepted too."""

    @property
    @override
    def if_missing(self) -> str:
        """Return the error for an empty field. For a name, it says what to do if a person has only one name."""
        advice = _IF_ONE_NAME.get(self.name.rpartition(".")[2])
        return f"{super().if_missing} {advice}" if advice else super().if_missing

    @override
    def read(self, posted: FormData) -> Any:
        """Return the text. Remove the display name before an email address, and the tabs in a pasted line."""
        text = super().read(posted)
        if not text:
            return text
        if self.type == "email":
            addresses = parse_addresses(text)
            if len(addresses) == 1:
                return addresses[0]
        return text if self.rows else text.replace("\t", " ")


@dataclass(frozen=True)
class Hidden(Field):
    """A hidden input. The user can change it, so the back end must validate it."""

    widget = "hidden"

    @property
    @override
    def if_missing(self) -> str:
        """Return the error for a form that was changed."""
        return "This form is incomplete. Please reload the page."


@dataclass(frozen=True, kw_only=True)
class Password(Field):
    """A secret. It is never displayed again, and it is encrypted in the message."""

    widget = "password"
    autocomplete: str = "current-password"

    @property
    @override
    def input_name(self) -> str:
        """Return a name that marks the value as secret."""
        return SECRET_INPUT_PREFIX + self.name

    @override
    def read(self, posted: FormData) -> Any:
        """Return the text with its spaces."""
        text = posted.get(self.input_name)
        if len(text.encode()) > _PASSWORD_BYTES_MAX:
            raise Mistake("Enter a shorter password.")
        return text or None


@dataclass(frozen=True)
class LinkSecret(Field):
    """The secret after ``#`` in a link of an email. The script fills it in. Without scripts, the user pastes the link."""

    widget = "link"
    label: str = "Link from the email"

    @property
    @override
    def if_missing(self) -> str:
        """Return the error for a missing link."""
        return "Copy the entire link from the email and paste it here."

    @override
    def read(self, posted: FormData) -> Any:
        """Return the secret alone."""
        secret = posted.get(self.name).strip().rpartition("#")[2]
        if secret and not re.fullmatch(r"[\w-]{1,200}", secret, re.ASCII):
            raise Mistake(self.if_missing)
        return secret or None


@dataclass(frozen=True, kw_only=True)
class Choice(Field):
    """One of ``options`` (value → label), or with ``is_multiple`` a list of them. More than eight become a menu."""

    widget = "choice"
    options: Mapping[str, str]
    hints: Mapping[str, str] = field(default_factory=dict)
    is_multiple: bool = False

    @property
    @override
    def if_missing(self) -> str:
        """Return the error if nothing is chosen."""
        return describe_missing_value(self.label, "Select")

    @override
    def read(self, posted: FormData) -> Any:
        """Return what was chosen. Anything that was not offered counts as nothing."""
        chosen = [value for value in self.options if value in posted.texts.getlist(self.name)]
        if not chosen:
            return None
        return chosen if self.is_multiple else chosen[0]

    @override
    def inputs(self, value: Any) -> list[tuple[str, str]]:
        """Return one input for each chosen value."""
        chosen = value if self.is_multiple else [value]
        return [(self.name, str(option)) for option in chosen]


@dataclass(frozen=True)
class Checkbox(Field):
    """A statement to confirm. Unless it is optional, the form needs it."""

    widget = "checkbox"

    @property
    @override
    def if_missing(self) -> str:
        """Return the error if the box is empty."""
        return f"To continue, check the box labeled “{self.label}”."

    @override
    def read(self, posted: FormData) -> Any:
        """Return True, or None."""
        return bool(posted.get(self.name)) or None

    @override
    def inputs(self, value: Any) -> list[tuple[str, str]]:
        """Return the input if the box is checked."""
        return [(self.name, "yes")] if value else []


@dataclass(frozen=True, kw_only=True)
class Date(Field):
    """A date in three boxes: month, day and year. A whole date may be pasted into one of them."""

    widget = "date"
    hint: str = "For example, 4 28 1986"
    is_own_birthday: bool = False
    """Whether the browser may autofill the user's own date of birth."""

    @override
    def read(self, posted: FormData) -> Any:
        """Return the date."""
        box_texts = [posted.get(f"{self.name}-{part}").strip() for part in _DATE_PARTS]
        if not any(box_texts):
            return None
        # Try each box for a pasted date first, because the other boxes may still hold the page's default date.
        for text in (*box_texts, " ".join(box_texts)):
            if parsed := parse_date_parts(text):
                break
        else:
            raise Mistake("Enter a month, a day and a four-digit year, such as 4 28 1986.")
        year, month, day = parsed
        if year < FIRST_YEAR:  # The earliest year that a message accepts.
            raise Mistake("Enter a valid date. Check the year.")
        try:
            return date(year, month, day)
        except ValueError:
            raise Mistake("Enter a valid date, with the month before the day.") from None

    @override
    def inputs(self, value: Any) -> list[tuple[str, str]]:
        """Return the three parts."""
        return [(f"{self.name}-{part}", str(getattr(value, part))) for part in _DATE_PARTS]


@dataclass(frozen=True, kw_only=True)
class File(Field):
    """An upload. Put it last: what follows a file that is too large is not read. The page needs ``file_bytes_max`` too."""

    widget = "file"
    bytes_max: int
    accept: str = ""
    if_too_large: str = ""
    """How to get a smaller file."""
    is_sent: bool = False

    @property
    @override
    def if_missing(self) -> str:
        """Return the error if there is no file."""
        return "Choose a file."

    @override
    def read(self, posted: FormData) -> Upload | None:
        """Return the file."""
        upload = posted.files.get(self.name)
        if posted.is_too_large or (upload is not None and len(upload.content) > self.bytes_max):
            raise Mistake(
                f"The file is too large. The maximum size is {format_size(self.bytes_max)}. {self.if_too_large}".strip()
            )
        if upload is not None and not upload.content:
            raise Mistake("The file is empty. Choose a different file.")
        return upload


@dataclass(frozen=True, slots=True, init=False)
class Group:
    """Fields under one heading. A folded group is collapsed until it has a value or an error."""

    widget: ClassVar[str] = "group"
    legend: str
    fields: tuple[Field, ...]
    is_folded: bool
    """Whether the group is collapsed at first."""

    def __init__(self, legend: str, *fields: Field, is_folded: bool = False) -> None:
        object.__setattr__(self, "is_folded", is_folded)
        object.__setattr__(self, "legend", legend)
        object.__setattr__(self, "fields", fields)
