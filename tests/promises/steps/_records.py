"""Write the ASAP fields of a record from its form."""

from datetime import date

from tests.promises.cast import DRUGS, PATIENTS, PRESCRIBERS, RESIDENT, SUFFIX, dea_of, misspell, npi_of
from tests.promises.diary import DAY, Diary, Form, Key, Record
from tests.promises.world import World

_UNKNOWN_NDC = "99902000101"
INVALID_FIELDS = frozenset({"PAT08", "PAT12"})
"""An invalid record lacks the patient's first name and street."""


def write_record(world: World, no: int, form: Form, filled_on: date) -> Record:
    first_fill = world.diary.records.get(form.refill_of)
    quantity = str(form.units_a_day * min(form.days or 30, 90))
    if first_fill is None:
        written_on = filled_on - form.written_days_earlier * DAY
        key = Key(f"70{no:03}", filled_on, 0, quantity, int(form.is_partial))
    else:
        written_on = min(first_fill.written_on, filled_on)
        fill_number, partial_fill = (0, 2) if form.is_partial else (no, 0)
        key = Key(first_fill.key.prescription_number, filled_on, fill_number, quantity, partial_fill)
    values = {
        "DSP02": key.prescription_number, "DSP03": f"{written_on:%Y%m%d}", "DSP04": "5", "DSP05": f"{filled_on:%Y%m%d}",
        "DSP06": str(key.fill_number), "DSP07": "01", "DSP09": quantity, "DSP10": str(form.days or ""), "DSP11": "01",
        "DSP08": f"{DRUGS[form.drug].ndc}01" if form.drug in DRUGS else _UNKNOWN_NDC,
        "DSP12": "05", "DSP13": f"{key.partial_fill:02}", "DSP16": "04", "DSP17": "",
    }  # fmt: skip
    if form.sold_days_later is not None:
        values["DSP17"] = f"{min(filled_on + form.sold_days_later * DAY, world.today):%Y%m%d}"
    values |= write_pharmacy(world.diary, form) | _write_patient(form) | _write_prescriber(world.diary, form)
    return Record(no, form, PATIENTS[form.patient].spell(form.spelling), key, written_on, values)


def write_pharmacy(diary: Diary, form: Form) -> dict[str, str]:
    entry = diary.pharmacies[form.pharmacy].entry
    dea = {"all": entry["dea"], "NPI": "", "first DEA": dea_of(form.pharmacy)}[form.pharmacy_number]
    ncpdp = entry["ncpdp"] if form.pharmacy_number == "all" else ""
    return {"PHA01": entry["npi"], "PHA02": ncpdp, "PHA03": dea, "PHA04": entry["name"]}


def _write_patient(form: Form) -> dict[str, str]:
    patient = PATIENTS[form.patient]
    name = patient.spell(form.spelling)
    street, zip_code = patient.new_home if form.has_moved else patient.home
    middle_names = {"omitted": "", "initial": patient.middle_name[:1], "full": patient.middle_name}
    sexes = {"right": patient.sex, "wrong": "M" if patient.sex == "F" else "F", "U": "U", "omitted": ""}
    values = {
        "PAT07": name.last_name, "PAT08": name.first_name, "PAT09": middle_names[form.middle_name], "PAT12": street,
        "PAT14": "HARTFORD", "PAT15": "CT", "PAT16": zip_code, "PAT18": f"{name.date_of_birth:%Y%m%d}",
        "PAT19": sexes[form.sex], "PAT20": "01", "PAT21": "03" if form.is_inpatient else "",
    }  # fmt: skip
    if form.has_id_and_phone:
        values |= {"PAT01": "CT", "PAT02": "06", "PAT03": patient.id_number, "PAT17": patient.phone}
    if form.is_invalid:
        values |= dict.fromkeys(INVALID_FIELDS, "")
    return values


def _write_prescriber(diary: Diary, form: Form) -> dict[str, str]:
    account = diary.accounts[form.prescriber]
    dea, suffix = "", ""
    if form.prescriber_number == "hospital":
        dea = account.hospital
    elif form.prescriber_number != "NPI" and account.dea_numbers:
        dea = account.dea_numbers[-1 if form.prescriber_number == "last DEA" else 0]
    elif form.prescriber_number != "NPI" and form.prescriber == RESIDENT:
        dea, suffix = account.hospital, SUFFIX
    last_names = {
        "current": account.last_name,
        "typo": misspell(account.last_name),
        "former": PRESCRIBERS[form.prescriber],
    }
    return {
        "PRE01": "" if form.prescriber_number == "DEA" else npi_of(form.prescriber), "PRE02": dea, "PRE03": suffix,
        "PRE05": last_names[form.prescriber_name].upper(), "PRE06": form.prescriber.upper(),
    }  # fmt: skip
