"""Separate the words of a name from whatever else a schedule puts in its cell.

For example, "9:00 Rivera, Mrs. Ana M (Annie) 52yo" has the parts ``["Rivera"]`` and ``["Ana", "M"]``. "Annie" is an *aside*.
"""

import re
from typing import Final

from frontends.portal.fields import Mistake
from frontends.portal.pasted_dates import AGE, DATE_PHRASE, TIME

PHONE: Final = re.compile(r"(?<![\w/.-])(?:\+?1[ .-]?)?(?:\(\d{3}\) ?|\d{3}[ .-])?\d{3}[.-]\d{4}(?![\w/-])")
_ASIDE: Final = re.compile(
    r"""
    \([^()]*\) | \[[^\[\]]*\] | ["“][^"“”,]*["”]
    | (?<![^\s,])['‘’][^'‘’,]+['’](?![^\s,])  # Single quotes count only around whole words, unlike in D'Arcy O'Neil.
    """,
    re.VERBOSE,
)
"""A nickname or a record number beside the name."""
_VISIT: Final = r"follow[ -]?up|f/u|new (?:patient|pt)|(?:meds? )?refill|recheck|consult|checkup|telehealth"
_PREFIX: Final = re.compile(
    rf"^(?:(?:{TIME}|\d+[.)]? |[-•·] |\*|(?:{_VISIT}) |(?:patient|pt|name|patient name):) *)+", re.IGNORECASE
)
"""A number, bullet, time, type of visit or label before the name."""
_LAST_DETAIL: Final = re.compile(
    rf"(?: [-–—] new|[ ,/](?:\d+|(?:fe)?male|confirmed|arrived|cancell?ed|{_VISIT}))$", re.IGNORECASE
)
"""A number, sex, status or type of visit at the end of a cell."""
_END: Final = re.compile(
    rf"{DATE_PHRASE.pattern}|{AGE.pattern}|\b\d{{1,3}} ?(?:yrs?|years?|y)\b.*|\b\d{{1,3}}[ /]?[fm]\b|\bmrn\b.*|#\d.*",
    re.IGNORECASE,
)
"""What may follow the name in its cell: a date, an age or a record number."""
_OTHER_WORDS: Final = frozenset(
    """
    dr doctor md np aprn arnp fnp dnp pa-c dds dmd dpm dvm rn lcsw provider nurse hygienist
    clinic practice medical medicine health healthcare hospital dental pediatrics associates center office family group llc
    schedule scheduled appointment appointments appt report printed generated total list patient patients name date
    visit followup follow-up follow recheck refill consult physical annual exam telehealth checkup pain labs medicare medicaid
    lunch meeting blocked cancelled canceled confirmed arrived pending established unknown tbd room
    guarantor subscriber guardian spouse mother father baby twin male female age aka nee née
    and for with of seen last next due since expires admitted discharged today tomorrow
    monday tuesday wednesday thursday friday saturday sunday mon tue tues wed thurs fri
    """.split()
)
"""Words that show a text to be a provider, a title, a type of visit or a remark.

A real name can have one, as "Md Rahman" does. The page lists that row as skipped, so that the user can enter the name.
"""
_TITLES: Final = frozenset({"mr", "mrs", "ms", "mx", "miss", "rev", "prof"})
_SUFFIXES: Final = frozenset({"jr", "sr", "ii", "iii", "iv", "2nd", "3rd", "4th", "esq", "phd"})
_PARTICLES: Final = frozenset("da de del della den der di dos du la las le los mc san st van von".split())
_NAME_WORD: Final = re.compile(r"['‘’]?[^\W\d_](?:[^\W\d_]|['‘’ʼ`.‐-])*")
"""Letters of any alphabet, with apostrophes, periods and hyphens."""
_ABBREVIATION: Final = re.compile(r"[A-Z]{2,3}")
_PARTICLE_CHARS_MAX: Final = 3
"""A lowercase word of up to this length may be a particle that is not listed, such as "bin"."""


def split_name_cell(cell: str) -> list[list[str]]:
    """Return the words of each part of a name, where commas separate the parts. A cell without letters has none.

    Raises:
        Mistake: the cell has something other than a patient's name.
    """
    text = strip_extras(cell)
    if not any(map(str.isalpha, text)):
        return []
    parts = [words for part in text.split(",") if (words := split_words(part))]
    _check_name(text, parts)
    return parts


def _check_name(text: str, parts: list[list[str]]) -> None:
    words = [word for part in parts for word in part]
    is_cut_off = ".." in text
    if is_cut_off or not all(map(_NAME_WORD.fullmatch, words)):
        raise Mistake("The name contains digits or symbols, or is cut off. Remove them, or write the name out.")
    if _has_two_people(parts) or has_other_words(text) or _has_remark(words):
        raise Mistake(
            "This does not look like a patient's name. Remove everything else from it, such as “Dr.”, “NP”, a second "
            "person or the reason for the visit. If it is the name, select Correct and enter it."
        )


def _has_two_people(parts: list[list[str]]) -> bool:
    """Return whether the parts are like "Maple, Dana Okafor, Grace", and not like "Rivera, Ana, Maria"."""
    return len(parts) > 3 or (len(parts) == 3 and len(parts[1]) > 1)


def has_other_words(text: str) -> bool:
    """Return whether a text has a word that is common on schedules, but is not part of a patient's name."""
    return not _OTHER_WORDS.isdisjoint(re.findall(r"[\w-]+", text.casefold().replace(".", "")))


def _has_remark(words: list[str]) -> bool:
    """Return whether a name is followed by words that are written unlike it, as in "Ana Rivera sore knee" or "Al Wu FU"."""
    is_in_title_case = any(word.istitle() and not is_initial(word) for word in words)
    if len(words) < 3 or not is_in_title_case:
        return False
    return any(map(_is_ordinary_word, words)) or bool(_ABBREVIATION.fullmatch(words[-1]))


def _is_ordinary_word(word: str) -> bool:
    may_be_particle = len(word) <= _PARTICLE_CHARS_MAX or word in _PARTICLES
    return word.islower() and word.isalpha() and not may_be_particle


def strip_extras(cell: str) -> str:
    """Return the name in a cell, without a nickname and without the time, age, date or other details around it."""
    text = _ASIDE.sub(" ", PHONE.sub(" ", cell)).replace("^", ", ", 1).replace("^", " ")  # HL7 writes RIVERA^ANA^M.
    text = _PREFIX.sub("", text.strip())
    end = _END.search(text)
    text = (text[: end.start()] if end else text).replace('"', " ").strip(" ,-")
    return _strip_last_details(text)


def _strip_last_details(text: str) -> str:
    """Remove details from the end for as long as two words remain, because the "Male" in "Ana Male" is a last name."""
    while detail := _LAST_DETAIL.search(text):
        rest = text[: detail.start()].strip(" ,-–—")
        if len(re.split(r"[ ,]+", rest)) < 2:
            break
        text = rest
    return text


def split_words(text: str) -> list[str]:
    """Return the words of a name without a title or suffix. A search ignores both."""
    words = [word for word in text.split() if _normalize(word) not in _SUFFIXES]
    return words[1:] if words and _normalize(words[0]) in _TITLES else words


def join_particles(words: list[str]) -> list[str]:
    """Return the words with each particle joined to the next word: "Luis", "de la Peña"."""
    joined: list[str] = []
    follows_particle = False
    for word in words:
        joined.append(f"{joined.pop()} {word}" if follows_particle else word)
        follows_particle = _normalize(word) in _PARTICLES
    return joined


def is_initial(word: str) -> bool:
    """Return whether a word is like "M", "M." or "J.R.". In a script without capitals, one character is a whole name."""
    return word.lower() != word.upper() and all(len(piece) < 2 for piece in word.split("."))


def _normalize(word: str) -> str:
    return word.strip(".").casefold()
