"""Format dates, numbers, names and phone numbers for a patient report. Dates always spell the month.

Most of these functions are also filters of the report's templates. U+00A0 is a no-break space, and U+2007 is a space as
wide as a digit.
"""

import re
from datetime import date, datetime, tzinfo
from typing import Final

from markupsafe import Markup, escape

from handlers.program.dates import format_count
from messages.history_report import HistoryReport, Identity, ListedPerson, ReportedPatient, Similar
from messages.values.date_display import format_date, format_datetime, format_time

type Named = Identity | ListedPerson | ReportedPatient | Similar

_ATTRIBUTE_LABELS: Final = {
    "birth date": "date of birth",
    "identity number": "ID number",
    "street": "street address",
    "town": "city",
}
"""The display names of the patient attributes whose names in stored evidence and in replies cannot change."""
_SEXES: Final = {"F": "female", "M": "male", "N": "nonbinary", "X": "sex not specified"}
_ABBREVIATION = re.compile(
    r"\b[A-Z]{2}(?= [0-9]{5})|\b(?:[BCDFGHJKLMNPQRSTVWXZ]{3,}|NE|NW|SE|SW|PO|DEA|NPI|II|III|IV)\b"
)
"""Words that stay in capitals: a state before a ZIP code, words without vowels such as CVS, and some others."""
_ORDINAL: Final = re.compile(r"(?:1St|2Nd|3Rd|[0-9]Th)\b")


def format_table_date(day: date) -> str:
    """Format a date as "Dec 7, 2026" for a table. A single digit is padded, so that dates line up."""
    text = format_inline_date(day)
    return text.replace("\u00a0", "\u00a0\u2007", 1) if day.day < 10 else text


def format_inline_date(day: date) -> str:
    """Format a date as "Dec 7, 2026" without padding."""
    return format_date(day, short=True).replace(" ", "\u00a0")


def format_full_date(day: date) -> str:
    """Format a date as "December 7, 2026" for a sentence."""
    return format_date(day).replace(" ", "\u00a0", 1)


def format_month_day(day: date, *, column: bool = False) -> str:
    """Format a date as "Dec 7", for places where the year is obvious. ``column`` pads it for a table."""
    padding = "\u2007" if column and day.day < 10 else ""
    return format_date(day, short=True, year=False).replace(" ", f"\u00a0{padding}")


def format_date_without_current_year(day: date, today: date) -> str:
    """Format a date as "December 7". The year is added unless it is the current one."""
    return format_date(day, year=day.year != today.year).replace(" ", "\u00a0")


def format_timestamp(timestamp: datetime) -> str:
    """Format a date and time as "December 7, 2026, 2:14 PM EST"."""
    return format_datetime(_drop_unnamed_zone(timestamp))


def format_clock_time(timestamp: datetime) -> str:
    """Format the time of day as "2:14 PM EST" for a table."""
    return format_time(_drop_unnamed_zone(timestamp))


def _drop_unnamed_zone(timestamp: datetime) -> datetime:
    """Remove a time zone that is only a UTC offset, as it is after parsing JSON. The time is still the program's local time."""
    return timestamp if (timestamp.tzname() or "").isalpha() else timestamp.replace(tzinfo=None)


def with_time_zone(report: HistoryReport, zone: tzinfo) -> HistoryReport:
    """Return the report with its times in ``zone``, so that they are displayed with the zone's name."""
    made_at = report.made_at.astimezone(zone)
    if made_at.utcoffset() != report.made_at.utcoffset():
        return report  # It was generated in another zone, and converting it could change the day that it calls "today".
    # ``made_at`` is when the report was generated, and it includes the records received until ``complete_to``.
    updates: dict[str, object] = {"made_at": made_at, "complete_to": report.complete_to.astimezone(zone)}
    if report.access:  # The log of who has viewed the records.
        updates["access"] = tuple(entry.model_copy(update={"at": entry.at.astimezone(zone)}) for entry in report.access)
    return report.model_copy(update=updates)


def format_period(first: date, last: date, today: date) -> str:
    """Format a period as "May 8–17" or "September 28 – October 4"."""
    if first == last:
        return format_date_without_current_year(first, today)
    if (first.year, first.month) != (last.year, last.month):
        return f"{format_date_without_current_year(first, today)} – {format_date_without_current_year(last, today)}"
    return format_date_without_current_year(last, today).replace(str(last.day), f"{first.day}–{last.day}", 1)


def count(number: int, singular: str, plural: str = "") -> str:
    """Return "1 day" or "2 days", with a no-break space. ``plural`` is needed only if it is irregular."""
    return format_count(number, singular, plural).replace(" ", "\u00a0", 1)


def format_number(value: float | None, *, digits: int = 1) -> str:
    """Format a number without trailing zeros, such as "45" or "22.5"."""
    text = "" if value is None else f"{value:,.{digits}f}"
    return text.rstrip("0").removesuffix(".") if "." in text else text


def attribute_label(name: str) -> str:
    """Return the display name of a patient attribute, such as "date of birth" for "birth date"."""
    return _ATTRIBUTE_LABELS.get(name, name)


def describe_comparison(person: ListedPerson | Similar) -> str:
    """List the attributes in which a similar patient agrees and differs. Earlier releases did not store them."""
    sides = ("Same", person.agrees), ("Different", person.differs)
    return " ".join(f"{title}: {', '.join(map(attribute_label, names))}." for title, names in sides if names)


def among_listed(person: ListedPerson) -> str:
    """Describe how a candidate patient compares with the other candidates.

    That comparison exists only if ``likeness`` is set. Otherwise, ``agrees`` and ``differs`` refer to the search
    criteria.
    """
    text = describe_comparison(person) if person.likeness else ""
    return f"Similar to another patient in this list. {text}" if text else ""


def lowercase_drug_name(name: str) -> str:
    """Lowercase a drug's name for use inside a sentence, unless it begins with an abbreviation."""
    return name[:1].lower() + name[1:] if name[1:2].islower() else name


def sex(code: str) -> str:
    """Write the code of a record as a word."""
    return _SEXES.get(code, "sex unknown")


def readable(text: str) -> str:
    """Convert "ELM STREET PHARMACY" to "Elm Street Pharmacy". Text that has lowercase letters is unchanged."""
    if text != text.upper():
        return text
    abbreviations_by_position = {match.start(): match[0] for match in _ABBREVIATION.finditer(text)}
    title_case = re.sub(
        r"[^\W\d_]+", lambda word: abbreviations_by_position.get(word.start(), word[0].capitalize()), text
    )
    title_case = re.sub(r"\bMc([a-z])", lambda match: f"Mc{match[1].upper()}", title_case)
    title_case = _ORDINAL.sub(lambda match: match[0].lower(), title_case)
    return re.sub(r"['’]S\b", "'s", title_case)


def full_name(person: Named) -> str:
    """Write Maria Ann Sample."""
    return " ".join(readable(name) for name in (person.first_name, person.middle_name, person.last_name) if name)


def patient_name(person: Named) -> str:
    """Write Maria Ann Sample, or Rex (animal owned by Toni Cedar)."""
    if person.animal_name is None:
        return full_name(person)
    if not person.animal_name:
        return f"Animal owned by {full_name(person)}"
    return f"{readable(person.animal_name)} (animal owned by {full_name(person)})"


def zip_code(text: str) -> str:
    """Write 061031234 as 06103-1234."""
    return f"{text[:5]}-{text[5:]}" if len(text) == 9 and text.isdecimal() else text


def breakable(text: str) -> Markup:
    """Write Hydrocodone/acetaminophen so that a narrow screen breaks it at the slash. Keep a phone number whole."""
    html = re.sub(r"(?<=[a-z]{3})/(?=[A-Za-z]{3})", "/<wbr>", escape(text))
    html = re.sub(r"\b\d{3}-\d{3}-\d{4}\b", r'<span class="tel">\g<0></span>', html)
    return Markup(html)  # noqa: S704 - the text was escaped


def css_text(text: str) -> Markup:
    """Write any text as a CSS string, for the head of each printed page. Nothing in a name can end the string."""
    escaped = "".join(
        character if character.isascii() and character.isalnum() else f"\\{ord(character):x} " for character in text
    )
    return Markup(f'"{escaped}"')  # noqa: S704 - every special character of CSS and HTML is escaped
