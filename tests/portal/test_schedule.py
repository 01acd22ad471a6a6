"""A pasted schedule asks about what is unclear, earns its reviews, and keeps the user's place."""

import re
from datetime import timedelta

import pytest

from messages.delegate import DelegateLinked
from messages.dispensation import DispensationFileSubmitted
from tests.helpers.records import OPIOID, know_drugs
from tests.portal.patients import fills
from tests.portal.people import DELEGATE
from tests.portal.pharmacies import pharmacy

pytestmark = pytest.mark.long

CONFIRMED = {"Each of these people": True}
START = "Search for the first patient"
THREE = "Patient\tDOB\nRivera, Ana\t3/9/1971\nVogel, Kim\t1/2/1950\nTanner, Lou\t5/6/1960"
NAME, ORDER, BORN = (
    "Which column has the patient's name",
    "Which name comes first",
    "Which column has the patient's date",
)


async def paste(portal, person, text):
    return await (await (await portal.browser(person)).open("/schedule")).press("Read list", {"Patients": text})


def searched(portal):
    """Return the first name and the supervisor of each search."""
    return portal.counted.rows("SELECT criteria ->> 'first_name', on_behalf_of FROM history_requests ORDER BY no")


async def sign_in(browser, person):
    await browser.open("/sign-in?next=/schedule")
    return await browser.press("Sign in", {"Email address": person.email, "Password": person.password})


GIVEN_NAMES = {
    "Nkemelu, Ruth Adaeze": ("Ruth", "Nkemelu"),
    "Pruitt, 'Bobby' Robert": ("Robert", "Pruitt"),
    "Voss, Irma K.": ("Irma", "Voss"),
    "Tanner, Mary Ann": ("Mary Ann", "Tanner"),
    "Lou Ellen Yates": ("Lou Ellen", "Yates"),
    "Ines Garcia Lopez": ("Ines", "Garcia Lopez"),
    "Okafor Grace": ("Grace", "Okafor"),
}


@pytest.mark.parametrize("is_known", [False, True], ids=["new patients", "known patients"])
async def test_a_pasted_name_finds_the_patient_and_earns_the_review(portal, is_known):
    await know_drugs(portal.store)
    doctor, colleague = await portal.person(), await portal.person()
    births = [{"date_of_birth": f"{1950 + 3 * number}-0{number + 1}-15"} for number in range(len(GIVEN_NAMES))]
    patients = list(zip(GIVEN_NAMES.values(), births, strict=True))
    for name, born in patients if is_known else ():
        await fills(portal, colleague, *name, patient=born)
    rows = [f"{name}\t{born['date_of_birth']}" for name, born in zip(GIVEN_NAMES, births, strict=True)]
    browser = await paste(portal, await portal.person(DELEGATE, supervisor=doctor), "\n".join(["Patient\tDOB", *rows]))
    for number, (name, _) in enumerate(patients):
        await (browser.press("Next patient") if number else browser.press(START, CONFIRMED))
        if is_known and " " in "".join(name):  # A double name is divided in another way, so it costs a click.
            assert browser.title == "Select the patient"
            await browser.press("View report", {"Patient": [" ".join(name)]})
            assert browser.title.startswith(" ".join(name))
        else:
            assert browser.title.startswith(" ".join(name) if is_known else "No matching patient")
            assert ("is different" in browser.text) is (is_known and name[0] == "Grace")
    for name, born in [*patients, (("Not", "Searched"), {})]:
        today = {"written_on": portal.today.isoformat(), "days_supply": 5, "product_id": OPIOID}
        await fills(portal, doctor, *name, (0,), patient=born, **today)
    await portal.catch_up()
    assert (
        portal.counted.number("SELECT count(*) FROM missed_reviews WHERE written_on = ?", portal.today.isoformat()) == 1
    )


async def test_a_list_without_birth_dates_says_what_to_export_and_searches_nobody(portal):
    text = "Maple Family Practice\t12/28/2025\nTime\tPatient\tAge/Sex\tLast Visit\n8:00 AM\tOkafor, Grace\t68 y.o. / F\t9/14/2024"
    browser = await paste(portal, await portal.person(), text)
    assert browser.title == "Select the columns" and "Last Visit: 9/14/2024" in browser.text
    assert (await browser.press("Continue")).error_at(BORN)
    assert "Export a list" in (await browser.press("Continue", {BORN: "There is no such column"})).text
    await browser.press("Select other columns")
    await browser.press("Continue", {NAME: ["Patient"], ORDER: "The last name", BORN: "Last Visit"})
    assert "does not fit the patient's age" in browser.text and START not in browser.text


async def test_selected_columns_outlast_an_edit_but_not_another_layout(portal):
    text = "Resource\tPat Nm\tPat DOB\nMaple, Dana\tGrace Okafor\t3/14/1958\nMaple, Dana\tPeter Lindqvist\t11/2/1971"
    browser = await paste(portal, await portal.person(), text)
    answers = {NAME: ["Pat Nm"], ORDER: "The first name", BORN: "Pat DOB"}
    assert (await browser.press("Continue", answers | {NAME: ["Resource", "Pat Nm", "Pat DOB"]})).error_at(NAME)
    assert "Okafor Grace March 14, 1958" in (await browser.press("Continue", answers)).text
    assert (
        "3 patients" in (await browser.press("Read list", {"Patients": f"{text}\nMaple, Dana\tAl Wu\t1/2/1951"})).text
    )
    await browser.press("Read list", {"Patients": text.replace("Pat DOB", "Last Seen")})
    assert browser.title == "Select the columns"


@pytest.mark.parametrize(
    ("answer", "result"),
    [
        ("Yes", "Your list has 2 patients"),
        ("No, skip", "1 row will not be searched"),
        ("No, this column", "Export a list"),
    ],
)
async def test_a_date_within_the_last_year_is_asked_about(portal, answer, result):
    recent, older = (portal.today - timedelta(days=days) for days in (360, 370))
    browser = await paste(portal, await portal.person(), f"Name\tDOB\nWu, Al\t{recent}\nVo, Kim\t{older}")
    assert "Al Wu" in browser.text and "Kim Vo" not in browser.text
    assert result in (await browser.press("Continue", {"Are these dates of birth": answer})).text


async def test_each_provider_is_searched_for_the_supervisor_whom_the_delegate_chose(portal):
    spruce, cedar = await portal.person(), await portal.person()
    delegate = await portal.person(DELEGATE, supervisor=spruce)
    await portal.does(DelegateLinked, delegate=delegate.email, supervisor=cedar.email, by="supervisor")
    rows = ["Wu, Al\t1/2/1951\tElm", f"Vo, Kim\t1/2/1952\t{spruce.name}", "Li, Bo\t1/2/1953\tRC", "Ng, Jo\t1/2/1954\t"]
    browser = await paste(portal, delegate, "\n".join(["Patient\tDOB\tProvider", *rows]))
    assert len((await browser.press(START, CONFIRMED)).errors) == 4
    choices = {
        "Supervisor for the patients of “Elm": "Not my supervisor",
        f"Supervisor for the patients of “{spruce.name}": spruce.name,
        "Supervisor for the patients of “RC": spruce.name,
        "Supervisor for rows without a provider below “RC”": "Not my supervisor",
    }
    click = browser.filled(START, choices)
    for _ in range(2):
        await browser.send(click)
    assert searched(portal) == [("Kim", spruce.id)]
    assert "No patients are left" in (await browser.press("Next patient (1 left)")).text
    await (await browser.follow("Schedule")).press("Change", {"Supervisor for the patients of “RC": cedar.name})
    await browser.press("Next patient (1 left)")
    assert searched(portal) == [("Kim", spruce.id), ("Bo", spruce.id), ("Bo", cedar.id)]


async def test_a_corrected_row_and_an_edit_keep_the_other_outcomes(portal):
    text = THREE.replace("1/2/1950", "2/30/1950")
    browser = await (await paste(portal, await portal.person(), text)).press(START, CONFIRMED)
    await (await browser.follow("Schedule")).follow("Correct line 3")
    patient = {"First name": "Kim", "Last name": "Vogel"}
    assert (await browser.press("Save", patient | {"Date of birth": (2, 3, 2950)})).error_at("Date of birth")
    await browser.press("Save", patient | {"Date of birth": (2, 3, 1950)})
    await browser.press("Read list", {"Patients": f"\n{text}"})
    earlier_result = str((await browser.press("Next patient (2 left)")).response.url)
    await (await browser.follow("Schedule")).follow("Correct line 4")
    await browser.press("Save", {"First name": "Kimberly"})
    await (await browser.open(earlier_result)).follow("Schedule")
    assert "Next patient (2 left)" in browser.text
    await browser.press("Read list", {"Patients": f"{text}\nWu, Al\t1/2/1951"})
    assert "Next patient" not in browser.text  # The new patient needs the confirmation.
    await browser.press("Search for the next patient", CONFIRMED)
    assert [name for name, _ in searched(portal)] == ["Ana", "Kim", "Kimberly"]


async def test_a_title_a_second_patient_and_an_unclear_century_are_shown(portal):
    born = f"3/4/{(portal.today.year - 3) % 100:02}"
    browser = await paste(portal, await portal.person(), f"Morning list\nEdna Pruitt {born} Al Wu 1/2/1951")
    assert "the list says: Morning list" in browser.text
    await browser.press("Continue", {NAME: ["Column 1"], ORDER: "The first name", BORN: "Column 2"})
    assert f"may mean {portal.today.year - 103}" in browser.text and START not in browser.text
    await browser.press("Continue", {"Are these dates of birth": "No, skip"})
    await browser.follow("Correct line 2")
    await browser.press("Save", {"First name": "Edna", "Last name": "Pruitt", "Date of birth": (3, 4, 1925)})
    assert "second patient on line 2" in browser.text


async def test_a_candidate_is_compared_with_every_searched_name_and_a_corrected_row_is_next(portal):
    doctor = await portal.person()
    await fills(portal, doctor, "Gail", "Gault", patient={"date_of_birth": "1966-07-16"})
    browser = await paste(portal, doctor, THREE.replace("Rivera, Ana\t3/9/1971", "Gault, Gail Marie\t7/16/1967"))
    assert "has a different date of birth." in (await browser.press(START, CONFIRMED)).text
    await (await browser.open("/schedule")).follow("Correct line 2")
    await browser.press("Save", {"Date of birth": (7, 16, 1966)})
    assert (await browser.press("Next patient (3 left)")).title.startswith("Gail Gault")


@pytest.mark.parametrize(
    ("pasted", "stored", "title"),
    [
        ("Mary Anne Walsh", ("Anne", "Walsh", None), "Select the patient"),
        ("Brown, Robert P.", ("Robert", "Brown", "Edward"), "Select the patient"),
        ("Brown, Robert E.", ("Robert", "Brown", "Edward"), "Robert"),
    ],
)
async def test_a_row_opens_only_a_patient_who_fits_its_whole_name(portal, pasted, stored, title):
    doctor = await portal.person()
    first, last, middle = stored
    await fills(portal, doctor, first, last, patient={"middle_name": middle})
    browser = await paste(portal, doctor, f"Patient\tDOB\n{pasted}\t3/9/1971")
    assert (await browser.press(START, CONFIRMED)).title.startswith(title)


async def test_correcting_the_date_of_birth_keeps_the_middle_name_and_the_sex(portal):
    browser = await paste(portal, await portal.person(), "Patient\tDOB\tSex\nBrown, Robert Paul\t3/9/1917\tM")
    await (await browser.follow("Correct line 2")).press("Save", {"Date of birth": (3, 9, 1971)})
    assert "Middle name: Paul Sex: M March 9, 1971" in browser.text


async def test_an_earlier_page_or_a_second_tab_skips_nobody_and_obeys_a_later_answer(portal):
    doctor = await portal.person()
    rows = ["Wu, Al\t1/2/1951\tElm", "Vo, Kim\t1/2/1952\tOak", "Li, Bo\t1/2/1953\tElm"]
    delegate = await portal.person(DELEGATE, supervisor=doctor)
    browser = await paste(portal, delegate, "\n".join(["Patient\tDOB\tProvider", *rows]))
    elm, oak = (f"Supervisor for the patients of “{provider}" for provider in ("Elm", "Oak"))
    await browser.press(START, CONFIRMED | {elm: doctor.name, oak: doctor.name})
    earlier_page = browser.filled("Next patient (2 left)")
    second_tab = (await browser.open("/schedule")).filled("Next patient (2 left)")
    for _ in range(2):  # The user goes back, and clicks again.
        assert "Next patient (1 left)" in (await browser.send(earlier_page)).text
    await (await browser.open("/schedule")).press("Change", {oak: "Not my supervisor"})
    await (await browser.send(second_tab)).press("Next patient (1 left)")
    assert [name for name, _ in searched(portal)] == ["Al", "Kim", "Bo"]


async def test_a_skipped_patient_is_not_searched_until_included_again(portal):
    browser = await paste(portal, await portal.person(), THREE)
    await (await browser.press("Skip Ana")).press(START, CONFIRMED)
    assert "No patients are left" in (await browser.press("Skip Lou")).text
    await (await browser.press("Include Ana")).press("Next patient (1 left)")
    assert [name for name, _ in searched(portal)] == ["Kim", "Ana"]


@pytest.mark.core
async def test_only_the_same_user_gets_the_list_back_after_a_timeout_and_only_for_an_hour(portal):
    doctor, colleague = await portal.person(), await portal.person()
    browser = await (await paste(portal, doctor, THREE)).press(START, CONFIRMED)
    portal.clock.later(minutes=40)
    assert (await browser.press("Next patient (2 left)")).path == "/sign-in"
    assert "Vogel" not in (await sign_in(browser, colleague)).text and browser.path == "/schedule"
    await browser.press("Sign out")
    assert "last click had no effect" in (await sign_in(browser, doctor)).errors[0]
    await browser.press("Next patient (2 left)")
    assert [name for name, _ in searched(portal)] == ["Ana", "Kim"]
    portal.clock.later(minutes=61)
    assert "Vogel" not in (await sign_in(browser, doctor)).text and browser.path == "/schedule"


@pytest.mark.parametrize("idle_minutes", [0, 40])
async def test_signing_out_deletes_the_list_even_after_a_timeout(portal, idle_minutes):
    doctor = await portal.person()
    browser = await paste(portal, doctor, THREE)
    portal.clock.later(minutes=idle_minutes)
    await browser.press("Sign out")
    assert "Vogel" not in (await sign_in(browser, doctor)).text and browser.path == "/schedule"


async def test_only_a_patient_with_a_current_warning_is_tagged(portal):
    browser = await portal.browser((await portal.add_samples())["prescriber"])
    await fills(portal, await portal.person(), "Kim", "Vogel", (200,), patient={"date_of_birth": "1950-01-02"})
    await portal.catch_up()
    text = "Patient\tDOB\nJuniper, Casey\t4/28/1975\nVogel, Kim\t1/2/1950"
    await (await (await browser.open("/schedule")).press("Read list", {"Patients": text})).press(START, CONFIRMED)
    assert "Current warning" in browser.text and "Skip Kim Vogel" in browser.text
    await (await browser.press("Next patient")).open("/schedule")
    assert browser.text.count("Current warning") == browser.text.count("Report generated") == 1
    assert browser.text.index("Current warning") < browser.text.index("Vogel")


async def test_a_caution_is_tagged_with_and_without_a_report(portal):
    doctor = await portal.person()
    await fills(portal, doctor, "Kim", "Vogel", (5,), patient={"date_of_birth": "1950-01-02"}, product_id="99999000001")
    own = await pharmacy(portal, submitters=("test",))
    rejected = own.record("7", PAT07="Rivera", PAT08="Ana", PAT18="19710309", DSP09="none")
    await portal.site.publisher.ask(DispensationFileSubmitted(body=own.file("T1", rejected)[1]))
    await portal.catch_up()
    text = "Patient\tDOB\nVogel, Kim\t1/2/1950\nRivera, Ana\t3/9/1971\nNobody, Lee\t5/6/1960"
    browser = await (await paste(portal, doctor, text)).press(START, CONFIRMED)
    await (await (await browser.press("Next patient")).press("Next patient")).open("/schedule")
    assert re.search("Vogel.*Report has a caution.*Rivera.*may have fills.*Nobody.*No matching patient", browser.text)


@pytest.mark.parametrize("label", ["Pat Name", "Resident Name"])
async def test_every_word_for_the_patient_names_the_column(portal, label):
    browser = await paste(portal, await portal.person(), THREE.replace("Patient", label))
    assert "Your list has 3 patients" in browser.text


async def test_only_columns_with_dates_are_offered_as_the_date_of_birth(portal):
    text = "Who\tWhen\tRoom\tSince\nRivera, Ana\t3/9/1971\t4\t\nVogel, Kim\t1/2/1950\t5\t1/5/2020"
    browser = await paste(portal, await portal.person(), text)
    offered = [box.get("value") for box in browser.page.all("input") if box.get("name") == "born"]
    assert offered == ["1", "3", "none"]
