"""A patient report has the newest phone numbers and addresses that were reported (rule 88)."""

import pytest

from tests.helpers.asap_writer import Dispensing
from tests.helpers.reporting_month import ReportingMonth, fill

OLD_PHONE, NEW_PHONE = "8605550100", "8605550199"
ZERO_REPORT = Dispensing({"PAT07": "REPORT", "PAT08": "ZERO", "DSP05": "20260603"})
NO_ADDRESS = dict.fromkeys(("PHA05", "PHA06", "PHA07", "PHA08", "PHA09"), "")


@pytest.mark.parametrize(
    ("record", "later", "phone", "street"),
    [
        (ZERO_REPORT, NO_ADDRESS | {"PHA10": ""}, OLD_PHONE, "1 OLD ST"),
        (ZERO_REPORT, NO_ADDRESS | {"PHA10": NEW_PHONE}, NEW_PHONE, "1 OLD ST"),
        (ZERO_REPORT, {"PHA04": "BUYER", "PHA05": "2 NEW ST", "PHA10": ""}, "", "2 NEW ST"),
        (fill(3), NO_ADDRESS | {"PHA10": ""}, "", ""),
    ],
)
async def test_only_a_zero_report_keeps_the_details_that_it_omits_unless_it_is_a_buyer_s(
    store, record, later, phone, street
):
    month = await ReportingMonth.begin(store)
    await month.send_file(2, fill(2), PHA05="1 OLD ST", PHA10=OLD_PHONE)
    await month.send_file(4, record, **later)
    (pharmacy,) = (await month.patient_report()).pharmacies
    assert (pharmacy.phone, pharmacy.address.partition(",")[0]) == (phone, street)


async def test_a_zero_report_without_a_name_keeps_the_stored_one(store):
    month = await ReportingMonth.begin(store)
    await month.send_file(2, fill(2), PHA04="CORNER DRUG")
    await month.send_file(4, ZERO_REPORT, PHA04="", PHA10=NEW_PHONE)
    (pharmacy,) = (await month.patient_report()).pharmacies
    assert (pharmacy.name, pharmacy.phone) == ("CORNER DRUG", NEW_PHONE)


async def test_a_prescriber_s_phone_number_is_that_of_the_newest_fill_even_if_only_an_older_one_is_active(store):
    month = await ReportingMonth.begin(store)
    await month.send_file(3, fill(2, DSP10="90", PRE08=OLD_PHONE), fill(3, DSP10="5", PRE08=NEW_PHONE))
    month.go_to(15)
    report = await month.patient_report()
    assert [one.prescription_number for one in report.fills] == ["RX2", "RX3"]
    assert report.prescribers[0].phone == NEW_PHONE
