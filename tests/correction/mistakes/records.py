"""A record has a wrong value. The remedies are in "Revise or void a record" in docs/publishing/pharmacy-files.md."""

from collections import Counter
from collections.abc import Awaitable, Callable
from dataclasses import replace
from datetime import date, timedelta
from functools import partial
from typing import NamedTuple

from messages.asap.table import get_segment_fields
from messages.dispenser import DispenserChanged, DispenserErrorsClosed, ErrorsOfFile
from messages.patient import PatientMergeDeclined, PatientProposalsListed
from store.dispensing import treatment_statuses
from tests.correction.site import InProcessSite, StepFailed
from tests.correction.story import LORAZEPAM, OXYMORPHONE, File, Fill, Record, Story, npi_of, prescriber_fields
from tests.correction.views import report_of
from tests.simulation.story.cast import Dispenser, Person, with_check, with_npi
from tests.simulation.story.filing import BAD_NDC
from tests.simulation.story.script import CHIEF, on

_KEY_FIELDS = frozenset({"PHA03", "DSP02", "DSP05", "DSP06", "DSP09", "DSP13"})
_COMPOUND = {
    "DSP07": "06",
    "DSP08": "99999000001",
    "CDI01": "1",
    "CDI02": "01",
    "CDI03": OXYMORPHONE,
    "CDI04": "60",
    "CDI05": "01",
}
_ITS_FILL = r"\.outcome|\.chosen_from|\.report\.fills\[{number}\].*"
_PATIENT = r"\.outcome|\.chosen_from|\.report\.patient.*"
_PRESCRIBERS = rf"{_ITS_FILL}|\.report\.prescribers.*"
_PHARMACIES = rf"{_ITS_FILL}|\.report\.pharmacies.*"


class _Slip(NamedTuple):
    wrong: Record | Callable[[Story, Fill], Record]
    """The fields that are wrong."""
    symptom: str | None = _ITS_FILL
    """The path at which the patient's report shows the mistake, or None if reports do not show these fields."""
    is_rejected: bool = False
    right: Record = {}  # noqa: RUF012 - never changed
    """Fields that the record has on both sites."""
    follow_up: Callable[[InProcessSite, Record], Awaitable[None]] | None = None
    """What an administrator must do once the pharmacy has corrected the record. It gets the wrong record."""


def _shift(name: str, days: int) -> Callable[[Story, Fill], Record]:
    return lambda _, fill: {name: f"{date.fromisoformat(fill.record[name]) + timedelta(days=days):%Y%m%d}"}


def _drop_a_letter(name: str) -> Callable[[Story, Fill], Record]:
    return lambda _, fill: {name: fill.record[name][:3] + fill.record[name][4:]}


def _colleague(story: Story, fill: Fill) -> Person:
    return story.chance.choice([one for one in story.prescribers if one != fill.prescriber])


def _sister_store(story: Story, fill: Fill) -> Dispenser:
    return next(one for one in story.pharmacies[:2] if one != fill.pharmacy)


def _another_pharmacy(story: Story, fill: Fill) -> Record:
    other = _sister_store(story, fill)
    return {"PHA01": npi_of(other), "PHA03": other.dea, "PHA04": other.name}


def _another_patient(story: Story, fill: Fill) -> Record:
    other = story.chance.choice([one for one in story.fills if one.patient != fill.patient])
    return {name: value for name, value in other.record.items() if name.startswith("PAT")}


def _another_id(story: Story, fill: Fill) -> Record:
    return {"PAT03": _another_patient(story, fill)["PAT03"]}


async def _close_errors(site: InProcessSite, wrong: Record) -> None:
    """Nobody but a person can know that the corrected record of another pharmacy is the same fill."""
    for row in await site.read_list("uncorrected_files", administrator=CHIEF):
        if row["number"] == wrong["PHA03"]:
            errors = (ErrorsOfFile(file=row["file"], number=row["number"]),)
            await site.send(
                DispenserErrorsClosed(
                    administrator=CHIEF, errors=errors, reason="The number was mistyped.", nothing_missing=True
                )
            )


async def _deny_being_a_program(site: InProcessSite, wrong: Record) -> None:
    """A corrected record does not end the protection. See "Treatment programs" in docs/operations/pharmacy-registry.md."""
    # A store that once reported with this pharmacy's NPI is listed as its possible second site, and needs a decision too.
    undecided = await site.store.read(treatment_statuses.load_undecided)
    second_sites = [program.number for program in undecided if program.status == "shared"]
    for number in (wrong["PHA03"], *second_sites):
        (row,) = await site.read_list("dispensers", administrator=CHIEF, only=number)
        entry = {name: row.get(name) for name in ("dea", "npi", "ncpdp", "name", "dispenser_kind", "contact_phone")}
        entry |= {"facility": "none", "keeps_protection": False}
        await site.send(DispenserChanged(**entry, dispenser=row["number"], contact_email=row["contacts"][0]))


async def _close_mix_up(site: InProcessSite, wrong: Record) -> None:
    """See "Separate two people in one report" in docs/matching.md."""
    for proposal in (await site.ask(PatientProposalsListed, administrator=CHIEF))["proposals"]:
        if proposal["kind"] == "tell_apart" and proposal["persons"][0]["last_name"] == wrong["PAT07"]:
            await site.send(
                PatientMergeDeclined(proposal=proposal["no"], administrator=CHIEF, reason="It was corrected.")
            )


_SLIPS = {
    "PHA01": _Slip(lambda story, fill: {"PHA01": npi_of(_sister_store(story, fill))}, None),
    "PHA02": _Slip({"PHA02": "0712340"}, None),
    "PHA03": _Slip(_another_pharmacy, _PHARMACIES),
    "PHA03, unregistered": _Slip(
        {"PHA01": "", "PHA03": with_check("BZ", 9911)}, is_rejected=True, follow_up=_close_errors
    ),
    "PHA04": _Slip({"PHA04": "ANOTHER NAME"}, None),
    "PHA14": _Slip({"PHA14": "05"}, right={"DSP24": "02"}, follow_up=_deny_being_a_program),
    "PAT03": _Slip(_another_id, None, follow_up=_close_mix_up),
    "PAT07": _Slip(_drop_a_letter("PAT07"), f"{_ITS_FILL}|{_PATIENT}"),  # The system may merge the two spellings.
    "PAT07, another patient": _Slip(_another_patient),
    "PAT08": _Slip(_drop_a_letter("PAT08")),
    "PAT09": _Slip({"PAT09": "QUINCY"}, _PATIENT, follow_up=_close_mix_up),
    "PAT11": _Slip({"PAT11": "JR"}, None),
    "PAT12": _Slip({"PAT12": "900 OTHER AVE"}, None),
    "PAT14": _Slip({"PAT14": "MYSTIC"}, None),
    "PAT16": _Slip({"PAT16": "06355"}, _PATIENT),
    "PAT17": _Slip({"PAT17": "2035550199"}, None),
    "PAT18": _Slip(_shift("PAT18", 1)),
    "PAT18, in the future": _Slip({"PAT18": "20620101"}, is_rejected=True),
    "PAT19": _Slip(lambda _, fill: {"PAT19": "M" if fill.record["PAT19"] == "F" else "F"}, _PATIENT),
    "PAT20": _Slip({"PAT20": "02", "PAT23": "REX"}),
    "DSP01": _Slip({"DSP01": "02"}),
    "DSP02": _Slip(lambda _, fill: {"DSP02": fill.record["DSP02"] + "X"}),
    "DSP03": _Slip(_shift("DSP03", -9)),
    "DSP04": _Slip({"DSP04": "5"}),
    "DSP05": _Slip(lambda _, fill: dict.fromkeys(("DSP03", "DSP05"), f"{on(fill.day - 20):%Y%m%d}")),
    "DSP05, in the future": _Slip(_shift("DSP05", 365), is_rejected=True),
    "DSP06": _Slip({"DSP06": "1"}),
    "DSP07": _Slip({"DSP07": "02"}),
    "DSP08": _Slip(lambda _, fill: {"DSP08": OXYMORPHONE if fill.record["DSP08"] == LORAZEPAM else LORAZEPAM}),
    "DSP08, not in the drug table": _Slip({"DSP08": "55555444433"}),
    "DSP08, no NDC": _Slip({"DSP08": BAD_NDC}, is_rejected=True),
    "DSP09": _Slip(lambda _, fill: {"DSP09": fill.record["DSP09"] + "0"}),
    "DSP10": _Slip({"DSP10": "3"}),
    "DSP10, too long": _Slip({"DSP10": "300"}),
    "DSP11": _Slip({"DSP11": "02"}),
    "DSP12": _Slip({"DSP12": "01"}),
    "DSP13": _Slip({"DSP13": "01"}),
    "DSP16": _Slip({"DSP16": "01"}),
    "DSP17": _Slip(lambda _, fill: {"DSP17": f"{on(fill.day - 6):%Y%m%d}"}),
    "PRE01": _Slip(lambda story, fill: {"PRE01": _colleague(story, fill).npi}, None),
    "PRE02": _Slip(lambda story, fill: {"PRE02": _colleague(story, fill).dea}, _PRESCRIBERS),
    "PRE02, another prescriber": _Slip(lambda story, fill: prescriber_fields(_colleague(story, fill)), _PRESCRIBERS),
    "PRE02, of nobody": _Slip({"PRE02": with_check("AZ", 7733)}, _PRESCRIBERS),
    "PRE03": _Slip({"PRE03": "A12"}, _PRESCRIBERS),
    "PRE05": _Slip({"PRE05": "SOMEBODY"}, None),
    "CDI03": _Slip({"CDI03": LORAZEPAM}, right=_COMPOUND),
    "CDI04": _Slip({"CDI04": "600"}, right=_COMPOUND),
}
"""The values whose effect depends on what exactly is wrong. Each name begins with the field."""

_VALUES_BY_WORD = {"(NPI)": with_npi(7733), "State": "RI", "Jurisdiction": "RI", "ZIP": "02903", "Phone": "4015550100"}
_VALUES_BY_TYPE = {"AN": "WRONG", "N": "2", "D": "7", "DT": "19990101", "TM": "010203Z"}


def _spoil_other_fields(segment: str) -> Record:
    """Return a valid but wrong value for each field of a segment that ``_SLIPS`` leaves out."""
    values = {}
    for field in get_segment_fields("5.0")[segment]:
        if field.name not in _SLIPS:
            by_word = (value for word, value in _VALUES_BY_WORD.items() if word.lower() in field.title.lower())
            values[field.name] = (
                min(field.codes - {"01"}) if field.codes else next(by_word, _VALUES_BY_TYPE[field.type])
            )
    return values


_SLIPS |= {
    f"the other fields of {segment}": _Slip(
        _spoil_other_fields(segment), None, right=_COMPOUND if segment == "CDI" else {}
    )
    for segment in ("PHA", "PAT", "DSP", "PRE", "CDI", "AIR")
}


async def _submit_correction(site: InProcessSite, file: File) -> None:
    """Check that the correction finds the wrong record, which proves the mistakes that no report shows."""
    report = await file(site)
    counts = Counter[str]()
    for pharmacy in report["pharmacies"]:
        counts.update({"00": pharmacy["stored"], "01": pharmacy["revised"], "02": pharmacy["voided"]})
    if counts != Counter(record["DSP01"] for record in file.records):
        raise StepFailed(f"A correction did not take effect: {report}")


def _mistype(story: Story, slip: _Slip) -> None:
    fill = story.free_fills.pop()
    fill.record.update(slip.right)
    wrong_fields = slip.wrong(story, fill) if callable(slip.wrong) else slip.wrong
    right, wrong = fill.record, fill.record | wrong_fields
    file = story.files["faulty"][fill.pharmacy.dea, fill.day].action
    file.records[file.records.index(right)] = wrong
    if slip.is_rejected:
        file.rejected += 1
    if "DSP17" in wrong_fields:  # By its wrong date sold, the record arrived late, and no revision removes that mark.
        story.excused["late mark"].add(right["DSP02"])

    if slip.is_rejected or "DSP01" in wrong_fields:  # Nothing was stored.
        corrections = [right]
    elif _KEY_FIELDS & wrong_fields.keys() or story.chance.random() < 0.3:
        corrections = [wrong | {"DSP01": "02"}, right]
    else:
        corrections = [right | {"DSP01": "01"}]
    remedy_day = story.choose_remedy_day(fill.day)
    step = story.new_file(remedy_day, "14:00", corrections, "faulty")
    step.action = partial(_submit_correction, file=step.action)
    if slip.follow_up:
        story.do(remedy_day, "21:00", partial(slip.follow_up, wrong=wrong), "faulty")
    if slip.symptom:
        story.expect_symptom(remedy_day, report_of(fill.patient), slip.symptom.format(number=right["DSP02"]))
    # A search for the wrong name or date of birth must find the same on both sites, too.
    mistyped = replace(
        fill.patient, last_name=wrong["PAT07"], first_name=wrong["PAT08"], born_on=date.fromisoformat(wrong["PAT18"])
    )
    if not slip.is_rejected and report_of(mistyped) not in map(report_of, story.patients):
        story.patients.append(mistyped)


MISTAKES = {f"wrong value in {name}": partial(_mistype, slip=slip) for name, slip in _SLIPS.items()}
