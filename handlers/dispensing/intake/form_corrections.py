"""Complete a correction from a web form with the values of the stored record (rule 49).

No page shows a stored record, so its correction has only the key and what the user typed. For example, it voids 30 tablets, and
has a new record with the quantity 20 and nothing else. That record gets the patient, the date sold and all other fields from the
voided one. The result is a file that is checked and stored like any other.
"""

from collections.abc import Sequence
from itertools import chain, islice
from typing import Final, NoReturn

from handlers.context import HandlerContext
from handlers.dispensing.checks.differing import is_other_name
from handlers.dispensing.checks.parsing import ParsedSubmission, read_file
from handlers.dispensing.feedback.report_emails import mail_refused_fill
from handlers.dispensing.intake.form_files import has_portal_stopped_waiting, refuse_unless_all_apply
from handlers.outcomes import Refuse
from handlers.patients.originals import Original, read_ingredients, read_whole_original
from messages.asap.dispensing import NDC, VOID
from messages.asap.fields import ANIMAL
from messages.asap.reader import FileReader
from messages.asap.table import get_segment_fields
from messages.asap.values import Record
from messages.dispensation import DispensationFileUploaded
from messages.form_file import KEY_FIELDS, NEW, REVISE, Values, write_file
from messages.record_layout import VERSION
from store.dispensing import error_subjects, pharmacy_numbers, stored_fills
from store.dispensing.dispensations import Content

type _Context = HandlerContext[DispensationFileUploaded, ParsedSubmission]
type _Fields = dict[str, str]
"""The values that a record has, by their ASAP fields."""

_OTHER_PATIENT: Final = (
    "The patient that you entered does not match the record on file. "
    "Check the prescription number, or select the reason for the change."
)
"""It does not say which one differs, because that would help someone to guess the patient."""
_OTHER_SPECIES: Final = (
    "This changes the species, which moves the fill to another history. Please select the reason for the change."
)
_PATIENT_IDENTITY: Final = ("PAT07", "PAT08", "PAT18", "PAT23")
"""The last name, first name, date of birth and animal's name."""
_PRESCRIBER_NUMBERS: Final = ("PRE01", "PRE02", "PRE04")
_PRESCRIBER_NAMES: Final = ("PRE05", "PRE06")
_ANIMAL_FIELDS: Final = ("PAT23", "PAT28", "PAT29")
_DRUG_FIELDS: Final = ("DSP18", "DSP19", "DSP34")
"""The drug's RxNorm code and schedule."""
_PUNCTUATION_BY_TYPE: Final = {"DT": "-", "TM": ":"}
"""What the dates and times of a JSON record have, and those of a file lack."""


async def complete_correction(context: _Context, contact: str) -> ParsedSubmission:
    """Return the whole correction. Refuse it if its record is not on file, or if it may move the fill by accident."""
    records = _read_records(context)
    reported, typed = _read_fields(records[0].text), _read_fields(records[-1].text)
    key = {name: reported.get(name, "") for name in KEY_FIELDS}
    void = key | {"DSP01": VOID}
    stored = await _load_record(context, void, contact)
    on_file = {"DSP07": NDC} | _read_fields(stored.original) | key | {"DSP08": stored.product_id}

    patient_change = _describe_patient_change(typed, on_file, stored)
    if patient_change and context.message.patient_change is None:
        _refuse_other_patient(context, contact, stored.prescription_number, patient_change)

    is_same_drug = typed.get("DSP08", stored.product_id) == stored.product_id
    outdated = _list_outdated(typed, on_file, is_same_drug, context.message.patient_change == "other_patient")
    record = {name: text for name, text in on_file.items() if not name.startswith(outdated)} | typed
    record["DSP07"] = on_file["DSP07"] if is_same_drug else NDC
    if record["DSP02"] == key["DSP02"]:
        record["DSP02"] = stored.prescription_number  # It may have leading zeros.
    ingredients = _read_ingredients(stored.original) if is_same_drug else []

    # Under another number of its pharmacy, a revision finds only a record of the same patient.
    is_revision = len(records) == 1 and not (patient_change and stored.dispenser != records[0].dispenser)
    record["DSP01"] = REVISE if is_revision else NEW
    return _parse(context, [record] if is_revision else [void, record], ingredients)


async def confirm_awaited_patient(context: _Context, contact: str) -> None:
    """Refuse a form's new record that would close the error of another patient's record, unless the form says why."""
    contents = [content for run in context.prepared.runs if run.status == "new" for content in run.contents]
    if context.message.patient_change or not contents:
        return
    aliases = await pharmacy_numbers.load_all_aliases(context.tx, {content.dispenser for content in contents})
    for content in contents:
        numbers = {content.dispenser, *aliases.get(content.dispenser, ())}
        for awaited in await error_subjects.load_by_prescription(context.tx, numbers, [content.prescription_number]):
            if awaited.said_at and awaited.filled_on in ("", content.filled_on):
                typed, rejected = _read_fields(content.original), _read_fields(awaited.original)
                if any(
                    is_other_name(typed.get(name, ""), rejected[name]) for name in rejected.keys() & _PATIENT_IDENTITY
                ):
                    _refuse_other_patient(context, contact, content.prescription_number, _OTHER_PATIENT)


def _refuse_other_patient(context: _Context, contact: str, prescription_number: str, advice: str) -> NoReturn:
    if has_portal_stopped_waiting(context):
        mail_refused_fill(context, contact, prescription_number, advice=advice)
    raise Refuse("other_patient", advice, field="patient_change", keeps_writes=True)


def _read_records(context: _Context) -> Sequence[Record]:
    """Return the file's records, which are incomplete and therefore not among those of ``context.prepared``."""
    reader = FileReader(context.message.content, context.prepared.rules)
    records = list(islice(chain.from_iterable(reader.chunks()), 3))
    statuses = [record.status for record in records]
    is_one_fill = statuses in (["revise"], ["void", "new"]) and len(context.prepared.pharmacies) == 1
    if context.prepared.report.form != "records" or not is_one_fill:
        raise Refuse("not_valid", "A correction must have one revision, or one void and one new record.", "content")
    return records


async def _load_record(context: _Context, void: Values, contact: str) -> Content:
    """Return the record that this void would remove, or refuse the correction as that void would be refused."""
    (key,) = await refuse_unless_all_apply(context, _parse(context, [void]), contact)
    versions = (await stored_fills.load_fills(context.tx, [key]))[key]
    return next(version.content for version in versions if version.content.identity == key)


def _parse(context: _Context, records: Sequence[Values], ingredients: Sequence[Values] = ()) -> ParsedSubmission:
    sent, now = context.prepared, context.received_at
    file = write_file(sent.pharmacies[0].dispenser, records, ingredients, number=sent.control_number, made_at=now)
    return read_file(file, now, context.policy, is_made_now=True)


def _describe_patient_change(typed: _Fields, on_file: _Fields, stored: Content) -> str:
    """Return why a correction needs a reason, or an empty text if it keeps the patient."""
    changed = {
        name for name in _PATIENT_IDENTITY if name in typed and is_other_name(typed[name], on_file.get(name, ""))
    }
    changes_species = "PAT20" in typed and (typed["PAT20"] == ANIMAL) != (stored.species == ANIMAL)
    if changes_species and changed.issubset(_ANIMAL_FIELDS):
        return _OTHER_SPECIES
    return _OTHER_PATIENT if changed else ""


def _list_outdated(typed: _Fields, on_file: _Fields, is_same_drug: bool, is_other_patient: bool) -> tuple[str, ...]:
    """Return the fields and whole segments that describe something that the correction replaces."""
    outdated: list[str] = []
    if is_other_patient:
        outdated.append("PAT")
    if _is_other_prescriber(typed, on_file):
        outdated.append("PRE")
    if not is_same_drug:
        outdated += _DRUG_FIELDS
    if typed.get("PAT20", ANIMAL) != ANIMAL:
        outdated += _ANIMAL_FIELDS
    if "PAT15" in typed:  # An address with a state has no country.
        outdated.append("PAT22")
    elif "PAT22" in typed and "PAT22" not in on_file:  # One that has moved abroad loses its state and ZIP code.
        outdated += ("PAT15", "PAT16")
    return tuple(outdated)


def _is_other_prescriber(typed: _Fields, on_file: _Fields) -> bool:
    """Compare the numbers that both have, or else the names."""
    shared = typed.keys() & on_file.keys()
    compared = shared.intersection(_PRESCRIBER_NUMBERS) or shared.intersection(_PRESCRIBER_NAMES)
    return any(is_other_name(typed[name], on_file[name]) for name in compared)


def _read_fields(original: str) -> _Fields:
    return _read_segments(read_whole_original(original), "PAT", "DSP", "PRE", "AIR")


def _read_ingredients(original: str) -> list[_Fields]:
    return [
        {"CDI01": str(number), "CDI02": NDC} | _read_segments(read, "CDI")
        for number, read in enumerate(read_ingredients(original), start=1)
    ]


def _read_segments(read: Original, *segments: str) -> _Fields:
    return {
        field.name: text.replace(_PUNCTUATION_BY_TYPE.get(field.type, ""), "")
        for segment in segments
        for field in get_segment_fields(VERSION)[segment]
        if (text := read(field.name))
    }
