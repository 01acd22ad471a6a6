"""The same facts give the same result in any form."""

from functools import partial

import pytest

from tests.correction.story import Record
from tests.correction.tables import channels, cited, facts
from tests.correction.tables.rows import Row, check_row, load_usual_views
from tests.correction.tables.story import Variant
from tests.correction.tables.views import write_criteria
from tests.correction.views import report_of

pytestmark = pytest.mark.long

_FORMER_DEA = {dispenser.dea: facts.former_dea_of(dispenser) for dispenser in facts.DISPENSERS}


def _omit(*fields: str):
    return lambda record: record | dict.fromkeys(fields, "")


def _use_former_number(record: Record) -> Record:
    return record | {"PHA03": _FORMER_DEA[record["PHA03"]]}


def _omit_needless_dea(record: Record) -> Record:
    return record if facts.is_controlled(record) else record | {"PRE02": ""}


def _report_sex(record: Record, sex: str) -> Record:
    """Change all records of a new patient, and one of a patient whose other records have the sex F."""
    return record | {"PAT19": sex} if record["DSP02"] in ("NEW1", "EXEMPT1", "BELOW2") else record


ROWS = {
    "pharmacy under its DEA number": Row(Variant(write_record=_omit("PHA01", "PHA02")), [cited.BUYERS_NPI]),
    "pharmacy under its NPI": Row(Variant(write_record=_omit("PHA02", "PHA03")), [cited.BUYERS_DEA]),
    "pharmacy under its NCPDP number": Row(
        Variant(write_record=_omit("PHA01", "PHA03")), [cited.BUYERS_DEA, cited.BUYERS_NPI]
    ),
    "pharmacy under a DEA number that its entry lacks": Row(
        Variant(write_entry=lambda dispenser: facts.make_entry(dispenser) | {"dea": None}), cited.ENTRY_WITHOUT_DEA
    ),
    "pharmacy under a former number": Row(
        Variant(
            write_record=_use_former_number,
            write_first_entry=lambda dispenser: facts.make_entry(dispenser) | {"dea": _FORMER_DEA[dispenser.dea]},
        ),
        cited.FORMER_NUMBERS,
    ),
    "prescriber with only an NPI": Row(Variant(write_record=_omit_needless_dea), cited.PRESCRIBER_WITHOUT_DEA),
    "record with the sex U": Row(Variant(write_record=partial(_report_sex, sex="U")), cited.cite_unknown_sex("U")),
    "imported record without a sex": Row(
        Variant(write_record=partial(_report_sex, sex=""), first_channel=channels.import_table),
        [*cited.IMPORT, *cited.cite_unknown_sex("")],
    ),
    "review and search with the sex U": Row(
        Variant(reviewed_sex="U", write_criteria=lambda patient: write_criteria(patient) | {"gender": "U"}),
        [cited.cite_criterion("gender", "U")],
    ),
    "search with the sex and ZIP code": Row(
        Variant(
            write_criteria=lambda patient: (
                write_criteria(patient) | {"gender": patient.gender, "zip": facts.HOMES[patient]["PAT16"]}
            )
        ),
        [cited.cite_criterion("gender"), cited.cite_criterion("zip"), cited.COMPARED_CRITERIA],
    ),
    "merged patient under her other name": Row(Variant(searched_name=facts.MAIDEN_NAME), [cited.SEARCHED_NAME]),
    "JSON": Row(Variant(first_channel=channels.send_json_list, second_channel=channels.send_json_records)),
    "import": Row(Variant(first_channel=channels.import_table), cited.IMPORT),
    "import from pandas": Row(Variant(first_channel=channels.import_pandas_table), cited.IMPORT),
}


@pytest.mark.parametrize("name", ROWS)
async def test_users_see_the_same_in_every_form(name, store_url, tmp_path):
    await check_row(ROWS[name], store_url, tmp_path)


async def test_the_usual_story_has_what_the_rows_could_change(tmp_path):
    """Two views would be equal too if both were empty, or wrong in the same way."""
    seen = await load_usual_views(tmp_path)

    def list_fills(view: str, mark: str = "") -> set[str]:
        fills = seen[view]["report"]["fills"]
        return {fill["prescription_number"] for fill in fills if not mark or mark in fill["marks"]}

    assert "'rejected'" not in str(seen)
    assert list_fills("law enforcement") == {"TREATED1"}
    assert list_fills(report_of(facts.IN_TREATMENT), "treatment_program") == {"PROGRAM1", "SOLD1", "EXEMPT2"}
    assert list_fills(report_of(facts.BELOW_THRESHOLD)) == {"BELOW1", "BELOW2", "BELOW3"}
    assert list_fills(report_of(facts.MOVED)) == {"MOVED1", "MOVED2"}
    internists, surgeons = (f"prescriptions of {one.registration_id}" for one in (facts.INTERNIST, facts.SURGEON))
    assert list_fills(surgeons, "exempt") == {"EXEMPT1", "EXEMPT3"}
    assert list_fills(surgeons, "no_matching_search") == {"AT1", "BELOW3", "MOVED1"}
    assert not list_fills(internists, "no_matching_search") & {"NEW1", "NEW2"}
    assert seen[f"reviews_due of {facts.INTERNIST.registration_id}"]
    alerts = {
        (alert["patient"]["last_name"], alert["rule"]) for alert in seen[f"alerts of {facts.SURGEON.registration_id}"]
    }
    assert {("VANDERHOLT", "daily_mme"), ("VANDERHOLT", "prescribers_and_dispensers")} <= alerts
    assert ("BELOWICK", "prescribers_and_dispensers") not in alerts
    assert seen["void of the file KEPT"] == {"status": "refused"}
    assert seen["similar records"]["cautions"] == ["missing_days", "similar_persons"]
    pharmacists_searches = seen[f"audit of {facts.RETAIL_PHARMACIST.registration_id}"]["audit"]["searches"]
    assert {search.get("own_fills") for search in pharmacists_searches} == {"some"}
