"""Write dates, numbers, names and phones as doctors read them. No date is in digits only."""

from __future__ import annotations

import re
from datetime import date
from typing import Final

from markupsafe import Markup, escape

from handlers.program.dates import counted
from messages.history_report import Identity, ListedPerson, ReportedPatient, Similar

Named = Identity | ListedPerson | ReportedPatient | Similar

_MONTHS: Final = tuple("January February March April May June July August September October November December".split())
_SEXES: Final = {"F": "female", "M": "male", "N": "nonbinary", "X": "sex not specified"}
_STATE = re.compile(r"\b[A-Z]{2}(?= [0-9]{5})|\b(?:[BCDFGHJKLMNPQRSTVWXZ]{3,}|NE|NW|SE|SW|PO|DEA|NPI|II|III|IV)\b")


def short(day: date) -> str:
    """Write Dec 7, 2026. A figure space keeps single digits in line."""
    return f"{_MONTHS[day.month - 1][:3]}\u00a0{day.day:\u2007>2},\u00a0{day.year}"


def inline(day: date) -> str:
    """Write Dec 7, 2026 inside a sentence."""
    return short(day).replace("\u2007", "")


def brief(day: date, *, column: bool = False) -> str:
    """Write Dec 7, where the year is plain."""
    return short(day)[:-6] if column else inline(day)[:-6]


def long(day: date, today: date) -> str:
    """Write December 7, as in a sentence. Another year than this one is named."""
    return f"{_MONTHS[day.month - 1]}\u00a0{day.day}" + (f",\u00a0{day.year}" if day.year != today.year else "")


def span(first: date, last: date, today: date) -> str:
    """Write May 8–17, or September 28 – October 4."""
    if first == last:
        return long(first, today)
    if (first.year, first.month) != (last.year, last.month):
        return f"{long(first, today)} – {long(last, today)}"
    return long(last, today).replace(str(last.day), f"{first.day}–{last.day}", 1)


def count(number: int, one: str, many: str = "") -> str:
    """Write 1 day, 2 days, with a space that does not break."""
    return counted(number, one, many).replace(" ", "\u00a0", 1)


def number(value: float | None, *, digits: int = 1) -> str:
    """Write 45, or 22.5."""
    return "" if value is None else f"{value:,.{digits}f}".rstrip("0").removesuffix(".")


def comparison(person: ListedPerson | Similar) -> str:
    """Write which facts agree and which differ. Earlier releases did not store that."""
    sides = ("Agrees", person.agrees), ("Differs", person.differs)
    return " ".join(f"{title}: {', '.join(facts)}." for title, facts in sides if facts)


def among_listed(person: ListedPerson) -> str:
    """Write how a person of a list compares with the others. Without a ``likeness``, the facts are about the search."""
    facts = comparison(person) if person.likeness else ""
    return f"Resembles another record here. {facts}" if facts else ""


def within(name: str) -> str:
    """Write a drug's name inside a sentence: oxycodone."""
    return name[:1].lower() + name[1:] if name[1:2].islower() else name


def sex(code: str) -> str:
    """Write the code of a record as a word."""
    return _SEXES.get(code, "sex unknown")


def readable(text: str) -> str:
    """Write ELM STREET PHARMACY as Elm Street Pharmacy. Text that has small letters stays as it is."""
    if text != text.upper():
        return text
    kept = {match.start(): match[0] for match in _STATE.finditer(text)}
    written = re.sub(r"[^\W\d_]+", lambda word: kept.get(word.start(), word[0].capitalize()), text)
    written = re.sub(r"\bMc([a-z])", lambda found: f"Mc{found[1].upper()}", written)
    return re.sub(r"['’]S\b", "'s", written)


def full_name(one: Named) -> str:
    """Write Maria Ann Sample."""
    return " ".join(readable(name) for name in (one.first_name, one.middle_name, one.last_name) if name)


def patient_name(one: Named) -> str:
    """Write Maria Ann Sample, or Rex, an animal of Toni Cedar."""
    if one.animal_name is None:
        return full_name(one)
    return f"{readable(one.animal_name) + ', an' if one.animal_name else 'An'} animal of {full_name(one)}"


def phone(text: str) -> str:
    """Write 8605550107 as 860-555-0107."""
    digits = re.sub(r"\D", "", text).removeprefix("1") if len(text) != 10 else text
    return f"{digits[:3]}-{digits[3:6]}-{digits[6:]}" if len(digits) == 10 and digits.isdecimal() else text


def zip_code(text: str) -> str:
    """Write 061031234 as 06103-1234."""
    return f"{text[:5]}-{text[5:]}" if len(text) == 9 and text.isdecimal() else text


def breakable(text: str) -> Markup:
    """Write Hydrocodone/acetaminophen so that a narrow screen breaks it at the slash."""
    written = re.sub(r"(?<=[a-z]{3})/(?=[A-Za-z]{3})", "/<wbr>", escape(text))
    return Markup(written)  # noqa: S704 - the text was escaped


def css_text(text: str) -> Markup:
    """Write any text as a CSS string, for the head of each printed page. Nothing in a name can end the string."""
    written = "".join(sign if sign.isascii() and sign.isalnum() else f"\\{ord(sign):x} " for sign in text)
    return Markup(f'"{written}"')  # noqa: S704 - each sign that means something in CSS or HTML is written as its number
