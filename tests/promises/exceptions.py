"""The only cases in which a promise need not hold. Each cites the limit that the manual states.

A bug gets a repair, and never an exception. When the manual loses a limit, delete its exception.
"""

from collections.abc import Iterable
from dataclasses import replace
from datetime import date

from messages.history_report import HistoryReport
from tests.promises.cast import NEW_LAST_NAME, PATIENTS, PRESCRIBERS
from tests.promises.diary import DAY, Diary, Record, Search

AFTER_A_VOID = ("viewed alerts",)
"""indicators.md: A correction withdraws an alert, so the next one is new."""
AFTER_AN_UNDO = {"merge_same_patients": False}
"""matching.md, "Automatic merges": The system never merges a patient whom an administrator has separated."""


def is_search_unrecognized(diary: Diary, search: Search, record: Record) -> bool:
    """history.md, "Searches under a similar name": Such a search may not count for a record that it did not show."""
    if _is_refill_under_new_name(diary, search, record):
        return False
    return (
        _is_name_too_different(search, record)
        or _was_left_unopened(diary, search, record)
        or _may_be_another_persons(diary, search, record)
        or _has_moved_after_separation(diary, search, record)
    )


def _is_refill_under_new_name(diary: Diary, search: Search, record: Record) -> bool:
    """Nothing but the last name differs from an earlier fill of the prescription, and nobody else has either name."""
    first_fill = diary.records.get(record.form.refill_of)
    if first_fill is None or first_fill.state != "active" or first_fill.name != search.name:
        return False
    is_renamed = record.form == replace(first_fill.form, spelling="married", refill_of=first_fill.no)
    others = [one for one in diary.versions if one.name.date_of_birth == record.name.date_of_birth]
    return is_renamed and len(others) == 2 and not diary.has_patient_decision


def _is_name_too_different(search: Search, record: Record) -> bool:
    """The names may differ in one detail, by a typo, a nickname or one word of a double name."""
    differences = sum(searched != reported for searched, reported in zip(search.name, record.name, strict=True))
    last_names = {search.name.last_name, record.name.last_name}
    is_variant = PATIENTS[record.form.patient].name.last_name in last_names and NEW_LAST_NAME not in last_names
    return differences > 1 or (len(last_names) > 1 and not is_variant)


def _was_left_unopened(diary: Diary, search: Search, record: Record) -> bool:
    """Fills with the record's name and sex, or merged with it, were a candidate's, but the user did not open that report."""
    own = record.name, record.sex
    spellings = {own}.union(*(merged for merged in diary.merges.values() if own in merged))
    return any((other.name, other.sex) in spellings for other in search.unopened)


def _may_be_another_persons(diary: Diary, search: Search, record: Record) -> bool:
    """The prescriber has found or treats another patient with the searched name, or an administrator has decided."""
    if search.name != record.name:
        others = [one for one in diary.active_records if one.name == search.name]
        is_treated = any(one.form.prescriber == record.form.prescriber for one in others)
        return bool(others) and (is_treated or bool(search.shown) or diary.has_patient_decision)
    has_namesake = any(one.name == record.name and one.form.patient != record.form.patient for one in diary.versions)
    if has_namesake and search.shown and all(shown.name != record.name for shown in search.shown):
        return True
    has_other_key = any(one.form.sex != "right" for one in (record, *search.shown))
    return has_other_key and (has_namesake or diary.has_patient_decision)


def _has_moved_after_separation(diary: Diary, search: Search, record: Record) -> bool:
    """matching.md, "Separate two people in one report": A fill in a new ZIP code is only a possible match."""
    zip_codes = {shown.values["PAT16"] for shown in search.shown}
    return diary.has_separation and bool(zip_codes) and record.values["PAT16"] not in zip_codes


def may_have_lost_its_past(records: Iterable[Record]) -> bool:
    """matching.md, "When a pharmacy corrects a patient": Reviews and searches may stay with the former spelling."""
    return any(record.is_corrected for record in records)


def may_have_left_its_review(diary: Diary, shown: Record, corrected: Record) -> bool:
    """matching.md, "When a pharmacy corrects a patient": A review follows one changed detail, if the old spelling is unused."""
    details = zip((*shown.name, _get_sex_or_zip(shown)), (*corrected.name, _get_sex_or_zip(corrected)), strict=True)
    changes = sum(before != after for before, after in details)
    is_still_used = any((one.name, one.sex) == (shown.name, shown.sex) for one in diary.active_records)
    return changes > 1 or (changes == 1 and is_still_used)


def _get_sex_or_zip(record: Record) -> str:
    """In a spelling, the ZIP code takes the place of a missing sex."""
    return record.values["PAT16"] if record.sex == "U" else record.sex


def may_be_merged_otherwise(diary: Diary, record: Record) -> bool:
    """matching.md, "Automatic merges": A void undoes one, and a third spelling that arrived since can prevent its return."""
    similar = [one for one in diary.active_records if one.name.date_of_birth.year == record.name.date_of_birth.year]
    return len({(one.name, one.sex, one.sex == "U" and one.values["PAT16"]) for one in similar}) > 2


def has_other_prescriber_name(diary: Diary, prescriber: str) -> bool:
    """Rule 102 and own-portal.md, "Read lists": My Rx and patients' names need the last name of the registration."""
    records = [record for record in diary.active_records if record.form.prescriber == prescriber]
    return any(record.values["PRE05"] != PRESCRIBERS[prescriber].upper() for record in records)


def has_exempt_fill(report: HistoryReport) -> bool:
    """indicators.md, "Limits": Clinical alerts ignore exempt fills."""
    return any("exempt" in fill.marks for fill in report.fills)


def count_pharmacy_numbers(records: Iterable[Record]) -> int:
    """pharmacy-registry.md, "When a pharmacy is sold": A pharmacy may count once for each number that its records have."""
    return len({(version.form.pharmacy, version.values["PHA03"]) for record in records for version in record.versions})


def may_report_its_day(record: Record, day: date) -> bool:
    """missing-days.md: A single void leaves the day reported, and so does the void of a file after eight weeks."""
    return record.was_void_sent or record.file_voided_on is None or record.file_voided_on - day >= 55 * DAY
