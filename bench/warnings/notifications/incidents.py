"""What goes wrong in a dispenser's reporting. Each incident changes its submissions from a day on, which is a business day."""

import hashlib
from calendar import FRIDAY, SATURDAY
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, replace
from enum import Enum, auto
from functools import partial

from bench.warnings.notifications.pharmacies import REVISION, VOID, Fill, Pharmacy, Submission
from bench.warnings.notifications.routines import (
    AFTER_MIDNIGHT,
    AT_CLOSING_TIME,
    BUSY,
    BUSY_AT_PICKUP,
    ROLLING_WINDOW,
    ROUTINES,
    ROUTINES_WITH_DATES_SOLD,
    SMALL_AT_PICKUP,
    Routine,
)
from bench.warnings.notifications.script import OFFICE_HOUR, to_date

_Damage = Callable[[str], str]
_SILENT_DAYS = 11


class Harm(Enum):
    """The kind of an incident."""

    NONE = auto()
    """The dispenser follows the rules."""
    LOST_FILES = auto()
    """Some files are lost or fail, and reporting goes on. The fills may still arrive in other files."""
    NO_NEW_FILLS = auto()
    """No new fill is reported any more."""
    LOW_VOLUME = auto()
    """Every day is reported, but most fills are left out."""


@dataclass(frozen=True)
class Incident:
    """An incident, and the dispensers to which it happens."""

    name: str
    harm: Harm
    happen: Callable[[Pharmacy, int], object]
    routines: Sequence[Routine] = (AFTER_MIDNIGHT, AT_CLOSING_TIME)
    """It happens to one dispenser for each entry."""


def _cut_off(body: str) -> str:
    return body[: body.rindex("PRE*")]


def _cut_off_in_the_header(body: str) -> str:
    return body[: body.index("PAT*")]


def _remove_terminator(body: str) -> str:
    return body.replace("~~", "", 1)


def _replace_with(text: str) -> _Damage:
    return lambda _: text


def _replace_with_checksum(body: str) -> str:
    return f"{hashlib.sha256(body.encode()).hexdigest()}  daily.dat\n"


def _list_files(pharmacy: Pharmacy, first_day: int) -> list[Submission]:
    """Return the submissions that have a fill of this day or a later one."""
    return [file for file in pharmacy.submissions if any(fill.filled_day >= first_day for fill in file.fills)]


def _list_fills(files: Collection[Submission]) -> list[Fill]:
    return list(dict.fromkeys(fill for file in files for fill in file.fills))


def _lose(pharmacy: Pharmacy, first_day: int, day_count: int = 1) -> list[Submission]:
    """Lose the fills that are sent on a number of days, and return their submissions."""
    files = _list_files(pharmacy, first_day)
    sending_days = sorted({file.day for file in files})[:day_count]
    lost = [file for file in files if file.day in sending_days]
    pharmacy.submissions = [file for file in pharmacy.submissions if file not in lost]
    return lost


def _lose_from_weekday(pharmacy: Pharmacy, first_day: int, weekday: int, day_count: int) -> None:
    _lose(pharmacy, first_day + weekday - to_date(first_day).weekday(), day_count)


def _send_ends_of_silence(pharmacy: Pharmacy, first_day: int, with_last_day: bool) -> None:
    """Resume after a silence. A fill from its first day, and perhaps one from its last day, is picked up late."""
    lost = _lose(pharmacy, first_day, _SILENT_DAYS)
    next_file, later_file, *_ = _list_files(pharmacy, first_day)
    if with_last_day:
        later_file.fills = [lost[0].fills[0], lost[-1].fills[0], *later_file.fills]
    else:
        next_file.fills = [lost[0].fills[0], *next_file.fills]


def _fail(pharmacy: Pharmacy, first_day: int, damage: _Damage = _cut_off) -> Submission:
    file = _list_files(pharmacy, first_day)[0]
    file.damage = damage
    return file


def _fail_and_reuse_number(pharmacy: Pharmacy, first_day: int) -> None:
    failed_file = _fail(pharmacy, first_day)
    failed_file.transaction = _list_files(pharmacy, first_day)[1].transaction = "REUSED"


def _repair(pharmacy: Pharmacy, submission: Submission) -> None:
    pharmacy.submissions.append(submission)
    pharmacy.recovered_day = submission.day


def _send_late(pharmacy: Pharmacy, first_day: int, **changes: str) -> None:
    lost = _lose(pharmacy, first_day, day_count=3)
    _repair(pharmacy, replace(Submission(lost[-1].day + 5, OFFICE_HOUR, _list_fills(lost)), **changes))


def _send_late_with_errors(pharmacy: Pharmacy, first_day: int) -> None:
    (lost,) = _lose(pharmacy, first_day)
    pharmacy.submissions.append(Submission(lost.day + 5, OFFICE_HOUR, lost.fills, has_invalid_records=True))
    _repair(pharmacy, Submission(lost.day + 6, OFFICE_HOUR, lost.fills, status=REVISION))


def _send_late_as_sold_a_day_later(pharmacy: Pharmacy, first_day: int) -> None:
    (lost,) = _lose(pharmacy, first_day)
    sold_fills = [replace(fill, sold_day=fill.filled_day + 1) for fill in lost.fills]
    pharmacy.fills = pharmacy.fills.difference(lost.fills).union(sold_fills)
    _repair(pharmacy, Submission(lost.day + 5, OFFICE_HOUR, sold_fills))


def _export_again(pharmacy: Pharmacy, first_day: int, damage: _Damage, delay_days: int) -> None:
    failed_file = _fail(pharmacy, first_day, damage)
    hour = OFFICE_HOUR if delay_days else failed_file.hour + 1
    _repair(pharmacy, Submission(failed_file.day + delay_days, hour, failed_file.fills))


def _export_again_without_reversed_fill(pharmacy: Pharmacy, first_day: int) -> None:
    failed_file = _fail(pharmacy, first_day)
    reversed_fill, *other_fills = failed_file.fills
    pharmacy.fills.remove(reversed_fill)
    _repair(pharmacy, Submission(failed_file.day + 1, OFFICE_HOUR, other_fills))
    # Only the pharmacy knows that the fill was reversed. It says so after the next morning's reminder.
    pharmacy.reversed_fill, pharmacy.recovered_day = reversed_fill, failed_file.day + 2


def _send_checksums(pharmacy: Pharmacy, first_day: int) -> None:
    for file in _list_files(pharmacy, first_day)[:3]:
        pharmacy.submissions.append(replace(file, damage=_replace_with_checksum))


def _correct_old_fills(pharmacy: Pharmacy, first_day: int) -> None:
    old_file = _list_files(pharmacy, first_day - 10)[0]
    for status in (REVISION, VOID):
        pharmacy.submissions.append(Submission(first_day, OFFICE_HOUR, old_file.fills[:1], status=status))


def _close_for_a_week(pharmacy: Pharmacy, first_day: int) -> None:
    monday = first_day - to_date(first_day).weekday()
    pharmacy.closed_days = range(monday, monday + 7)
    pharmacy.fills -= set(_list_fills(_lose(pharmacy, monday, len(pharmacy.closed_days))))


def _repeat_last_export(pharmacy: Pharmacy, first_day: int) -> None:
    last_file, *stuck_files = _list_files(pharmacy, first_day - 1)
    for file in stuck_files:
        file.fills = last_file.fills


def _send_only_corrections(pharmacy: Pharmacy, first_day: int, status: str) -> None:
    old_fills = _list_fills(pharmacy.submissions)[1:]
    for file, old_fill in zip(_list_files(pharmacy, first_day), old_fills, strict=False):
        file.fills, file.status = [old_fill], status


def _fall_silent(pharmacy: Pharmacy, first_day: int) -> None:
    _lose(pharmacy, first_day, len(pharmacy.days))


def _send_one_fill_a_day(pharmacy: Pharmacy, first_day: int) -> None:
    for file in _list_files(pharmacy, first_day):
        file.fills = file.fills[:1]


def _send_false_zero_reports(pharmacy: Pharmacy, first_day: int) -> None:
    for file in _list_files(pharmacy, first_day):
        day = file.fills[0].filled_day
        file.fills, file.zero_days = [], range(day, day + 1)


_FILE_ROUTINES = tuple(routine for routine in ROUTINES if "real time" not in routine.name)
_ERROR_PAGE = _replace_with("<html><body>The export failed.</body></html>")
_PDF = _replace_with("%PDF-1.7\n1 0 obj\n<< /Type /Catalog >>\nendobj\n%%EOF\n")

INCIDENTS = (
    Incident("", Harm.NONE, lambda *_: None, [routine for routine in ROUTINES for _ in range(4)]),
    Incident("old fills are revised and voided", Harm.NONE, _correct_old_fills),
    Incident("a recorded closing of one week", Harm.NONE, _close_for_a_week, (BUSY, BUSY)),
    Incident("a checksum file follows each file", Harm.NONE, _send_checksums),
    Incident("one day's files are lost", Harm.LOST_FILES, _lose, ROUTINES * 2),
    Incident("four days' files are lost", Harm.LOST_FILES, partial(_lose, day_count=4), _FILE_ROUTINES[:7]),
    Incident("Saturday is lost", Harm.LOST_FILES, partial(_lose_from_weekday, weekday=SATURDAY, day_count=1)),
    Incident("Friday and Saturday are lost", Harm.LOST_FILES, partial(_lose_from_weekday, weekday=FRIDAY, day_count=2)),
    Incident("Friday to Sunday are lost", Harm.LOST_FILES, partial(_lose_from_weekday, weekday=FRIDAY, day_count=3)),
    Incident(
        "11 days are lost but for their first", Harm.LOST_FILES, partial(_send_ends_of_silence, with_last_day=False)
    ),
    Incident("11 days are lost but for both ends", Harm.LOST_FILES, partial(_send_ends_of_silence, with_last_day=True)),
    Incident("a file is cut off", Harm.LOST_FILES, _fail, _FILE_ROUTINES),
    Incident("an error page replaces a file", Harm.LOST_FILES, partial(_fail, damage=_ERROR_PAGE)),
    Incident("the next file has a failed file's number", Harm.LOST_FILES, _fail_and_reuse_number),
    Incident("lost days are sent late", Harm.LOST_FILES, _send_late),
    Incident("lost days are sent late as revisions", Harm.LOST_FILES, partial(_send_late, status=REVISION)),
    Incident("a late day is rejected, and then revised", Harm.LOST_FILES, _send_late_with_errors),
    Incident("a late day was sold a day later", Harm.LOST_FILES, _send_late_as_sold_a_day_later),
    Incident("a PDF precedes the right file", Harm.LOST_FILES, partial(_export_again, damage=_PDF, delay_days=0)),
    Incident(
        "an empty file precedes the right file",
        Harm.LOST_FILES,
        partial(_export_again, damage=_replace_with(""), delay_days=0),
    ),
    Incident(
        "a file without a terminator is exported again",
        Harm.LOST_FILES,
        partial(_export_again, damage=_remove_terminator, delay_days=1),
    ),
    Incident(
        "a file without records is exported again",
        Harm.LOST_FILES,
        partial(_export_again, damage=_cut_off_in_the_header, delay_days=1),
    ),
    Incident(
        "a cut-off file is exported again",
        Harm.LOST_FILES,
        partial(_export_again, damage=_cut_off, delay_days=3),
        (AFTER_MIDNIGHT, AT_CLOSING_TIME, ROLLING_WINDOW),
    ),
    Incident(
        "a reversed fill is left out, then dismissed",
        Harm.LOST_FILES,
        _export_again_without_reversed_fill,
        (BUSY, BUSY),
    ),
    Incident(
        "the export is stuck", Harm.NO_NEW_FILLS, _repeat_last_export, (AFTER_MIDNIGHT, AT_CLOSING_TIME, ROLLING_WINDOW)
    ),
    Incident("files have only revisions", Harm.NO_NEW_FILLS, partial(_send_only_corrections, status=REVISION)),
    Incident("files have only voids", Harm.NO_NEW_FILLS, partial(_send_only_corrections, status=VOID)),
    Incident("nothing is sent", Harm.NO_NEW_FILLS, _fall_silent, (AFTER_MIDNIGHT, ROUTINES[-1])),
    Incident("one fill a day is sent", Harm.LOW_VOLUME, _send_one_fill_a_day, (BUSY, BUSY)),
    Incident("zero reports replace the fills", Harm.LOW_VOLUME, _send_false_zero_reports, (BUSY, BUSY)),
)
PICKUP_INCIDENTS = (
    Incident("", Harm.NONE, lambda *_: None, ROUTINES_WITH_DATES_SOLD * 2),
    Incident("a busy pharmacy loses one file", Harm.LOST_FILES, _lose, (BUSY_AT_PICKUP,) * 12),
    Incident(
        "a busy pharmacy loses a Saturday",
        Harm.LOST_FILES,
        partial(_lose_from_weekday, weekday=SATURDAY, day_count=1),
        (BUSY_AT_PICKUP,) * 2,
    ),
    Incident("a busy pharmacy loses four files", Harm.LOST_FILES, partial(_lose, day_count=4), (BUSY_AT_PICKUP,) * 6),
    Incident("a small pharmacy's file fails", Harm.LOST_FILES, _fail, (SMALL_AT_PICKUP,) * 2),
)
