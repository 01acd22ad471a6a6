"""The page states doses, facts and doubts, and raises no alarm that the report does not have."""

from datetime import timedelta

import pytest

from frontends.fhir.bundle import BundleBuilder
from frontends.patient_report.page import answer_page, describe_differences, report_page, report_summary
from frontends.patient_report.view import build_view
from frontends.patient_report.wording import format_number
from messages.history_report import (
    Caution,
    DailyDose,
    Fact,
    HistoryAnswer,
    HistoryReport,
    Indicator,
    ListedPerson,
    Prescriber,
    ReviewStatus,
    Similar,
)
from tests.helpers.sample_reports import ALPRAZOLAM, BILL, OXYCODONE, TODAY, assessed, changed, fill, report

STRIPS = {"drug": "Test strips", "is_device": True}
TWICE = OXYCODONE | {"marks": ("possible_duplicate",), "prescription_number": "7"}
REPEAT = TWICE | {"marks": ("possible_duplicate", "repeat")}
COMPARED = {"agrees": ("last name", "birth date"), "differs": ("first name",)}


def doses(unit="mg", **amounts):
    return tuple(DailyDose(ingredient=name, amount=amount, unit=unit) for name, amount in amounts.items())


def body(made):
    return report_page(made).partition("</style>")[2].replace("\u00a0", " ")


def has_sign(made):
    return any(sign in report_summary(made) for sign in "▲■●")


def test_facts_stand_beside_the_thresholds_without_a_sign():
    fact = Fact(code="fifty_mme", text="50 MME/day or more.", fills=(1,))
    made = report(fill(1, 5, **OXYCODONE), facts=(fact,))
    assert (
        "Other findings        50 MME/day or more.\n                      Oxycodone 10 mg (fill 1, Ada Sample)\nBelow threshold"
    ) in report_summary(made)
    assert not has_sign(made)


def test_a_fact_is_stated_also_without_fills():
    assert "Animals have fills." in report_summary(report(facts=(Fact(code="later", text="Animals have fills."),)))


@pytest.mark.parametrize(
    ("fields", "line"),
    [
        (
            ALPRAZOLAM | {"daily_doses": doses(alprazolam=1.5)},
            "Alprazolam 0.5 mg, 1.5 mg/day, benzodiazepine, supply through",
        ),
        (OXYCODONE | {"daily_doses": doses(oxycodone=30)}, "Oxycodone 10 mg, 45 MME/day (30 mg/day), supply through"),
        ({"drug": "Fentanyl", "daily_doses": doses("mcg/h", fentanyl=25)}, "Fentanyl, 25 mcg/h, supply through"),
        (
            {"drug": "Butalbital/aspirin", "daily_doses": doses(butalbital=150)},
            ", butalbital 150 mg/day, supply through",
        ),
        ({"drug": "Mixture", "daily_doses": doses(first=1, second=0.125)}, "first 1 mg and second 0.125 mg/day"),
    ],
)
def test_each_active_drug_has_its_daily_dose(fields, line):
    assert line in report_summary(report(fill(1, 5, **fields)))


def test_a_long_name_breaks_at_its_slash_and_is_escaped_once():
    page = body(report(fill(1, 5, drug="Codeine/aspirin <i>", strength="30/325 mg")))
    assert "<b>Codeine/<wbr>aspirin &lt;i&gt; 30/325 mg</b>" in page


def test_fills_at_once_add_up_their_doses():
    fills = (fill(no, no, **ALPRAZOLAM, daily_doses=doses(alprazolam=no)) for no in (1, 2))
    assert "Alprazolam 0.5 mg, 2 overlapping fills, 3 mg/day" in report_summary(report(*fills))


@pytest.mark.parametrize(("mg_per_day", "dose"), [(100, "100 mg/day, "), (None, "")])
def test_a_clinics_methadone_is_treatment(mg_per_day, dose):
    marks = "exempt", "treatment_program"
    methadone = fill(1, 5, drug="Methadone", drug_class="opioid", mg_per_day=mg_per_day, marks=marks)
    made = report(methadone, assessments=assessed(0), summary=changed(report().summary, active_mme=0))
    for form in (report_summary(made), build_view(made).rows[0].note.replace("\u00a0", " ")):
        assert f"{dose}from an opioid treatment program" in form.lower()
    assert not [word for word in ("exempt", "buprenorphine", "unknown") if word in body(made).lower()]


def test_devices_are_quiet():
    made = report(fill(1, 5, **STRIPS), assessments=assessed(0))
    assert (
        "Active today          No reported drug fills are active.\n                      Diabetes supplies (fill 1)"
        in report_summary(made)
    )
    assert ("Timeline" in body(made), has_sign(made)) == (False, False)
    assert not has_sign(report(fill(1, 5, **STRIPS, marks=("days_supply_unknown",))))


@pytest.mark.parametrize(
    ("early", "saved", "words"),
    [(2, 9, "2 days early, 9-day cumulative surplus"), (2, 2, "2 days early"), (None, 6, "6-day cumulative surplus")],
)
def test_days_early_and_days_saved_are_told_apart(early, saved, words):
    made = report(fill(1, 5, **OXYCODONE, days_early=early, days_saved=saved))
    assert f"December 2, {words}, Ada Sample" in report_summary(made)


def test_a_lower_strength_that_waits_is_named():
    lower = OXYCODONE | {"strength": "5 mg", "mme_per_day": 22.5, "starts_on": TODAY + timedelta(days=2)}
    shown = report_summary(report(fill(1, 0, **lower, days_early=2), fill(2, 28, **OXYCODONE)))
    assert "Starting December 9: oxycodone 5 mg, 22.5 MME/day. Fill 1: filled December 7, 2 days early" in shown


def test_a_pair_that_may_be_one_fill_counts_once_at_the_higher_dose():
    made = report(fill(1, 5, **REPEAT, same_as=2), fill(2, 5, **TWICE | {"mme_per_day": 60}, quantity="120", same_as=1))
    assert "Oxycodone 10 mg, 60 MME/day, supply through" in report_summary(made)
    assert "Fill 1: filled December 2, possible duplicate of fill 2" in report_summary(made)
    assert peak_mme(made) == 60


def test_a_repeat_does_not_add_to_the_next_fill():
    made = report(fill(1, 1, **OXYCODONE), fill(2, 28, **REPEAT, same_as=3), fill(3, 31, **TWICE, same_as=2))
    assert (peak_mme(made), [drug.mme for drug in build_view(made).active]) == (45, [45])


def test_each_fill_of_a_reused_number_adds_to_another_supply():
    reused = (fill(no, no * 30 - 55, **TWICE, same_as=3 if no == 4 else 4) for no in (2, 3, 4))
    assert peak_mme(report(fill(1, 1, **OXYCODONE), *reused)) == 90


def test_a_doubted_days_supply_makes_the_dose_a_lower_bound():
    made = report(fill(1, 5, **OXYCODONE, marks=("days_supply_doubted",)))
    assert "at least 45 MME/day, end date unknown" in report_summary(made)
    assert "Fill 1: filled December 2, questionable days' supply" in report_summary(made)


def test_a_doubted_supply_may_be_active_for_as_long_as_was_reported():
    made = report(fill(1, 60, **OXYCODONE, marks=("days_supply_doubted",), days_supply=300))
    assert (
        "May be active       Oxycodone 10 mg (fill 1), filled October 8, questionable days' supply (300 days)"
        in report_summary(made)
    )
    assert "ended" not in body(made).lower()


def with_similar(*likenesses):
    made = report(fill(1, 60, **OXYCODONE))
    similar = tuple(Similar(**BILL | {"no": no}, **COMPARED, likeness=word) for no, word in enumerate(likenesses, 1))
    return changed(made, patient=changed(made.patient, similar=similar))


def test_rule_85_a_weak_person_is_a_quiet_line():
    for made, listed in ((with_similar("weak"), ()), (report(), [ListedPerson(**BILL, **COMPARED, likeness="weak")])):
        shown = report_summary(made, listed)
        assert "Probably a different person: Bill Example" in shown
        assert "Same: last name, date of birth. Different: first name." in shown
        assert ("▲" in shown, "No reported fills are active." in shown) == (False, True)


@pytest.mark.parametrize("likeness", ["same", "probable", None])
def test_rule_85_only_the_other_persons_stand_under_the_caution(likeness):
    caution, _, rest = report_summary(with_similar("weak", likeness)).partition("Active today")
    assert ("▲ Possible match" in caution, "person 2" in caution, "person 1" in caution) == (True, True, False)
    assert "person 1" in rest


@pytest.mark.parametrize(
    ("likeness", "words"),
    [
        ("probable", "another patient in this list. Same: last name. Different: ZIP code."),
        (None, "Different</b> ZIP code</td>"),
    ],
)
def test_a_list_says_what_differs_from_another_record_or_from_the_search(likeness, words):
    robin = ListedPerson(
        **BILL | {"first_name": "ROBIN"}, likeness=likeness, agrees=("last name",), differs=("ZIP code",)
    )
    answer = HistoryAnswer(message_id="m", request_id="r", outcome="choose", persons=(robin,))
    assert words in answer_page(answer, report().criteria, "ADA")


@pytest.mark.parametrize(("ending", "words"), [(" SR", "suffix"), ("S SR", "last name and suffix"), ("S", "last name")])
def test_a_suffix_is_not_a_different_last_name(ending, words):
    criteria = report().criteria
    names = {
        "first_name": criteria.first_name,
        "last_name": criteria.last_name + ending,
        "date_of_birth": criteria.date_of_birth,
    }
    assert describe_differences(ListedPerson(**BILL | names), criteria) == words


@pytest.mark.parametrize("reader", [{}, {"thresholds": None, "assessments": None, "cautions": ()}])
def test_rule_90_only_the_caution_says_that_records_are_late(reader):
    made = report(fill(1, 5, **OXYCODONE), complete_to=report().made_at - timedelta(minutes=4), **reader)
    late = changed(made, cautions=(Caution(code="records_pending", text="Files wait."),))
    assert (has_sign(made), has_sign(late)) == (False, True)
    assert [report_summary(form).count("through December 7, 2026, 2:10 PM") for form in (made, late)] == [1, 1]


@pytest.mark.parametrize("absent", [{"cautions", "assessments"}, {"cautions", "assessments", "thresholds"}])
def test_a_report_of_the_first_release_says_it_by_its_times(absent):
    made = report(fill(1, 5, **OXYCODONE), complete_to=report().made_at - timedelta(minutes=4))
    stored = HistoryReport.model_validate_json(made.model_dump_json(exclude=absent))
    assert "▲ Missing data        The most recent records are not included in this report yet." in report_summary(
        stored
    )


def with_many_prescribers(*prescribers):
    """Return a report in which each prescriber has one fill, and the threshold for prescribers is reached."""
    fills = [fill(one.no, 5, **OXYCODONE, prescriber=one.no) for one in prescribers]
    numbers = tuple(one.no for one in fills)
    many = Indicator(
        rule="prescribers_and_dispensers", day=TODAY, last_day=TODAY, value=len(fills), threshold=1, fills=numbers
    )
    return report(*fills, prescribers=prescribers, indicators=(many,))


def test_prescribers_with_one_name_are_told_apart_by_their_numbers():
    made = with_many_prescribers(
        Prescriber(no=1, name="JOHN SMITH", dea="AS1234563"),
        Prescriber(no=2, name="John Smith", npi="1234567893"),
        Prescriber(no=3, name="ADA SAMPLE", dea="AB1234563"),
    )
    listed = "Ada Sample (1 fill), John Smith [DEA AS1234563] (1 fill), John Smith [NPI 1234567893] (1 fill)"
    assert listed in body(made)


@pytest.mark.parametrize(
    ("prescribers", "pharmacies", "words"),
    [(0, 3, "3 pharmacies"), (4, 0, "4 prescribers"), (4, 1, "4 prescribers and 1 pharmacy")],
)
def test_only_the_thresholds_that_are_set_are_named(prescribers, pharmacies, words):
    made = with_many_prescribers(Prescriber(no=1, name="ADA SAMPLE"))
    made = changed(made, thresholds=changed(made.thresholds, prescribers=prescribers, pharmacies=pharmacies))
    assert f"(threshold: {words})" in body(made)
    assert f"The threshold is {words}." in str(BundleBuilder(made, "https://pmp.example.org").bundle())


@pytest.mark.parametrize(
    ("fields", "is_named"),
    [({"mme_per_day": None}, False), ({"drug": "Buprenorphine", "form": "injection", "mme_per_day": 0}, True)],
)
def test_an_opioid_without_a_dose_is_not_taken_for_buprenorphine(fields, is_named):
    made = report(fill(1, 5, **OXYCODONE | fields), assessments=assessed(0))
    assert ("Buprenorphine is an opioid" in body(made)) is is_named


@pytest.mark.parametrize(("marks", "is_lower_bound"), [((), False), (("days_supply_doubted",), True)])
def test_the_known_dose_of_an_animal_is_exact(marks, is_lower_bound):
    made = report(fill(1, 5, **OXYCODONE | {"mme_per_day": None}, daily_doses=doses(oxycodone=20), marks=marks))
    summary = changed(made.summary, active_mme=None, mme_is_complete=None)
    made = changed(made, patient=changed(made.patient, animal_name="REX"), summary=summary, thresholds=None)
    assert "20 mg/day" in body(made)
    assert ("at least 20 mg/day" in body(made)) is is_lower_bound


@pytest.mark.parametrize(
    ("phone", "shown"),
    [
        ("+1 (860) 555-0107", '<a href="tel:+1-860-555-0107">860-555-0107</a>'),
        ("555-0123 ext. 123", ", 555-0123 ext. 123)"),
        ("555-0123 x456", ", 555-0123 x456)"),
        ("860-555-0123 x4", ", 860-555-0123 x4)"),
    ],
)
def test_a_phone_number_with_an_extension_stays_as_it_was_written(phone, shown):
    made = report(fill(1, 5, **OXYCODONE), cautions=(Caution(code="unknown_dose", text="Ask.", fills=(1,)),))
    assert shown in body(changed(made, pharmacies=(changed(made.pharmacies[0], phone=phone),)))


@pytest.mark.parametrize(("reason", "is_promised"), [(None, True), ("past_period", False)])
def test_a_search_of_a_past_period_is_promised_no_credit(reason, is_promised):
    review = reason and ReviewStatus(is_complete=False, reason=reason)
    answer = HistoryAnswer(message_id="m", request_id="r", outcome="no-data", review=review)
    assert ("will be credited" in answer_page(answer, report().criteria, "Ada Sample")) is is_promised


def test_a_whole_number_keeps_its_zeros():
    assert [format_number(100, digits=digits) for digits in (0, 1)] == ["100", "100"]


def peak_mme(made):
    return max(step.mme for step in build_view(made).steps)
