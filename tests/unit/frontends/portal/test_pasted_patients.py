"""Rows are read as people paste them. A layout that is not certain is asked about, and an unclear row says why."""

from datetime import date

import pytest

from frontends.portal.fields import Mistake
from frontends.portal.pasted_headers import Columns
from frontends.portal.pasted_patients import build_column_question, must_select_columns, read_pasted_patients

TODAY = date(2026, 6, 15)
ANA = ("Rivera", "Ana", "1971-03-09")


def read(text, columns=None):
    return [
        row.problem or (row.patient.last_name, row.patient.first_name, row.patient.date_of_birth.isoformat())
        for row in read_pasted_patients(text, TODAY, columns)
    ]


@pytest.mark.parametrize(
    "text",
    [
        "Rivera\tAna\t3/9/1971",
        "Rivera\tAna\tF\t3/9/1971",
        "Rivera, Ana, 03-09-1971\r\n\r\n",
        "Rivera, Ana M.\t1971-03-09 00:00:00",
        "Ana Rivera,March 9, 1971",
        "Mrs. Ana Maria Rivera 09-Mar-71",
        "9:30 AM Rivera, Ana (MRN 4471) DOB: 3/9/71",
        "3/9/1971;Rivera;Ana",
        "12. Ana Rivera - 3/9/1971",
        "Ana Rivera (555) 201-4407 3/9/1971",
        "Rivera, Ana\t3/9/1971\t555-201-4407",
        "NAME|DOB\nRivera^Ana^M|3/9/1971",
        "Patient\tDOB\nRivera, Ana - NEW\t3/9/1971",
        "Rivera, Ana 55 y.o. 3/9/1971",
        "Ana Rivera 55yo F 03-09-1971",
        'Rivera, "Annie" Ana, 3/9/1971',
        "Rivera, 'Annie' Ana\t3/9/1971",
        "Name DOB\nAna Rivera 3/9/1971",
        "Last, First, DOB\nRivera, Ana 3/9/1971",
        "Last,First,DOB\nRivera,Ana,19710309",
        "Patient First Name,Patient Surname,DOB\nAna,Rivera,3/9/1971",
        "| Patient | DOB |\n|---|---|\n| Rivera, Jr., Ana | 3/9/1971 |",
        "Time  Patient      DOB       Last Visit\n8:00  Rivera, Ana  3/9/1971  9/14/2024",
        "\ufeffSchedule for Tuesday\n\nTime,First Name,Middle,Last Name,Provider,D.O.B.\n9:30,Ana,Maria,Rivera,Lee,3.9.1971",
        'Provider\tPatient\tBirth date\tNote\n"Lee, Kim"\t"Rivera, Ana"\t3/9/1971 (55 y)\t"Two\nlines"',
        "Patient Name,DOB,Reason\nRivera, Ana,3/9/1971,Knee pain",
        "DOB\tPatient\tGuarantor\n3/9/1971\tAna Rivera\tAl Wu",
        "Guarantor\tPatient\tDOB\nAl Wu\tAna Rivera\t3/9/1971",
        "\tLast\tFirst\tDOB\n1\tRivera Jr.\tAna\t3/9/1971\n\tLast\tFirst\tDOB",
    ],
)
def test_the_usual_forms_give_the_same_patient_without_a_question(text):
    assert read(text) == [ANA]
    assert not must_select_columns(text, TODAY)


@pytest.mark.parametrize(
    ("text", "names", "born", "is_last_first"),
    [
        ("6/16/26\t9:30 AM\tDr. Lee\tRivera, Ana\tF\t3/9/1971\t1/5/2026\tKnee pain", (3,), 5, False),
        ("Resource\tPat Nm\tPat DOB\nMaple, Dana\tAna Rivera\t3/9/1971", (1,), 2, False),
        ("Name\tPatient Nm\tDOB\nMaple, Dana\tRivera, Ana\t3/9/1971", (1,), 2, True),
        ("Patient\tName\tDOB\n4471\tAna Rivera\t3/9/1971", (1,), 2, False),
        ("Patient\tGuarantor\tDOB\nAna Rivera\tAl Wu\t3/9/1971", (0,), 2, False),
        ("Guarantor\tDOB\tPatient\nAl Wu\t3/9/1971\tAna Rivera", (2,), 1, False),
        ("Patient\tDOB\tPhone\n1\tAna Rivera\t3/9/1971\t555", (1,), 2, False),
        ("Patient\tDOB\nRivera Ana M\t3/9/1971", (0,), 1, True),
        ("8:00 AM Rivera, Ana 3/9/1971 9/14/2024", (1, 2), 3, True),
        ("Lee\tAna\tRivera\t3/9/1971", (1, 2), 3, False),
        ("Ana Rivera\tHartford\t3/9/1971", (0,), 2, False),
        ("Rivera,Ana,19710309", (0, 1), 2, True),
        ("Ana Rivera F 55 3/9/1971", (0,), 1, False),
        ("Ana Rivera Female 3/9/1971", (0,), 1, False),
        ("830 Ana Rivera Follow up 3/9/1971", (0,), 1, False),
        ("Ana Rivera w/ Dr. Lee 3/9/1971", (0,), 2, False),
    ],
)
def test_an_uncertain_layout_has_no_patient_until_its_columns_are_selected(text, names, born, is_last_first):
    assert must_select_columns(text, TODAY)
    assert all("unclear" in problem for problem in read(text))
    assert build_column_question(text, TODAY).samples[0].get_cell(born) in ("3/9/1971", "19710309")
    assert read(text, Columns(names=names, born=born, is_last_first=is_last_first)) == [ANA]


@pytest.mark.parametrize(
    "text",
    [
        "Rivera, Ana\t3/9/1971\t1/5/2026\nWu, Al\t\t1/5/2024",
        "Rivera, Ana\t9/14/2024\nWu, Al\t10/2/2023",
        "Rivera, Ana\t6/16/26",
        "Ana Rivera 6/12/2021\nAl Wu 3/3/2009\nKim Vo 10/20/2025",
        "Ana Rivera 6/12/2021",
        "Ana Rivera 55 6/12/2001",
        "Rivera, Ana (last seen 9/14/2020)",
        "Maple Family Practice\t1/5/2020\nRivera, Ana\t3/9/1971",
        "Rivera, Ana\t3/9/1971\nDr. Dana Maple\t1/1/1970",
        "Ana Rivera, Hartford, 3/9/1971\nAl Wu, Avon, 1/2/1951",
        "Maple, Ana Rivera, 3/9/1971\nMaple, Al Wu, 1/2/1951",
        "Ana Rivera 3/9/1971 Al Wu 1/2/1951",
        "Ana Rivera\n3/9/1971",
        "Patient\tDOB\nLINDQVIST PETER JOHN\t11/2/1971",
    ],
)
def test_a_list_that_could_be_misread_is_asked_about(text):
    assert must_select_columns(text, TODAY)


def test_a_list_without_any_date_says_what_to_export():
    with pytest.raises(Mistake, match="Export a list"):
        must_select_columns("Time\tPatient\tAge\n8:00\tWu, Al\t55", TODAY)


def test_names_keep_their_parts_and_a_stray_quotation_mark_hides_no_row():
    assert read("Luis de la Peña\t1/2/03\nO'Neil-Ross, Mary Ann\t12/31/99\n\"Kim Vo\t1/2/1950\nAl Wu\t3/14/27") == [
        ("de la Peña", "Luis", "2003-01-02"),
        ("O'Neil-Ross", "Mary", "1999-12-31"),
        ("Vo", "Kim", "1950-01-02"),
        ("Wu", "Al", "1927-03-14"),
    ]


def test_two_ditto_marks_hide_no_row():
    assert read('Patient\tDOB\tRoom\nWu, Al\t1/2/1951\t"\nRivera, Ana\t3/9/1971\t"')[1] == ANA


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("Nkemelu, Ruth Adaeze", "Nkemelu|Ruth|Adaeze|"),
        ("Brown, Robert P.", "Brown|Robert|P.|"),
        ("Brown, Robert P", "Brown|Robert|P|"),
        ("Brown\tRobert\tP", "Brown|Robert|P|"),
        ("Robert P Brown", "Brown|Robert|P|"),
        ("Rivera, Ana M.", "Rivera|Ana|M.|"),
        ("Rivera, Ana M", "Rivera|Ana||"),
        ("Rivera\tAna\tF", "Rivera|Ana||"),
        ("O'Neil, D'Arcy 'Dee'", "O'Neil|D'Arcy||"),
        ("J. Robert (Bob) Smith, Jr.", "Smith|J. Robert||"),
        ("Raman (Shah), Priya", "Raman|Priya||"),
        ("Lane, Bob (M) [4471] (she/her) (needs ride)", "Lane|Bob||"),
        ("Mary Anne Walsh", "Walsh|Mary|Anne|"),
        ("Minh Van Nguyen", "Van Nguyen|Minh||"),
        ("Patient\tDOB\nRivera, Ana M", "Rivera|Ana|M|"),
        ("Last\tFirst\tDOB\nWalsh\tMary Anne", "Walsh|Mary Anne||"),
        ("Last\tFirst\tDOB\nWalsh\tMary Anne K.", "Walsh|Mary Anne|K.|"),
        ("Last\tFirst\tMI\tSex\tDOB\nBrown\tRobert\tP\tMale", "Brown|Robert|P|M"),
        ("Patient\tMiddle name\tAge/Sex\tDOB\nRivera, Ana\tNMN\t55 y.o. / F", "Rivera|Ana||F"),
        ("Patient\tSex\tDOB\nRivera, Ana\tX", "Rivera|Ana||"),
        ("Patient\tAge/Sex\tDOB\nRivera, Ana\t18 m.o. / F", "Rivera|Ana||F"),
        ("Patient\tAge/Sex\tDOB\nRivera, Ana\t18 m/o", "Rivera|Ana||"),
        ("Patient\tGender\tDOB\nRivera, Ana\tMale-to-Female", "Rivera|Ana||"),
        ("Mohamed Ali Mohamed", "Mohamed|Mohamed|Ali|"),
        ("Thomas J Thomas", "Thomas|Thomas|J|"),
    ],
)
def test_a_name_is_read_once_into_the_fields_of_a_search(text, expected):
    (row,) = read_pasted_patients(f"{text}\t3/9/1971", TODAY)
    one = row.patient
    assert "|".join([one.last_name, one.first_name, one.middle_name or "", one.gender or ""]) == expected


@pytest.mark.parametrize(("first", "second", "count"), [("P", "E", 2), ("F", "M", 2), ("P", "P", 1)])
def test_rows_that_differ_in_an_initial_are_two_patients(first, second, count):
    rows = read_pasted_patients(f"Name\tDOB\nSmith, John {first}\t3/9/1971\nSmith, John {second}\t3/9/1971", TODAY)
    assert sum(row.patient is not None for row in rows) == count


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("Rivera, Ana, 2/30/1971", "does not exist"),
        ("Name,DOB\nAna Rivera,6/16/2026", "in the past"),
        ("Rivera, Ana, 3/9/1871", "120 years"),
        ("Rivera, 3/9/1971", "first and a last name"),
        ("Rivera, A., 3/9/1971", "only an initial"),
        ("Dana Maple Ana Rivera 3/9/1971", "which words"),
        ("Ana Rivera 55yo F 9/14/2024", "age"),
        (f"{'R' * 61}, Ana, 3/9/1971".title(), "too long"),
        ("Last,First,DOB\nDe Leon,,3/9/1971", "first and a last name"),
        ("Name,DOB\nAna Rivera,26001", "could not be read"),
        ("Name,DOB,Visit\nAna Rivera,,1/5/2026", "is missing"),
        ("Name\tDOB\nWu, Al\t1/2/1951\nRivera, An…\t3/9/1971", "cut off"),
        ("Name\tDOB\nWu, Al\t1/2/1951\nMaple Family Practice\t1/5/2020", "not look like"),
        ("Name\tDOB\nWu, Al\t1/2/1951\nNP Dana Maple\t1/5/1970", "Remove everything else"),
        ("Name\tDOB\nWu, Al\t1/2/1951\nDana Maple - Ana Rivera\t3/9/1971", "Remove them"),
        ("Name\tDOB\nWu, Al\t1/2/1951\nDana Maple, DO\t1/5/1970", "not look like"),
        ("Name\tDOB\nWu, Al\t1/2/1951\nPatient\tLast Visit\nRivera, Ana\t1/5/2020", "unclear which columns"),
        ("Name    DOB       Visit\nWu, Al  1/2/1951  1/5/2024\nVo, Kim           1/5/2020", "other columns"),
        ("Provider,Patient,DOB\nLee,Al Wu,1/2/1951\nLee, Kim,Ana Rivera,3/9/1971", "other columns"),
        ("Patient,Last Visit,DOB\nRivera Soto, Ana,1/5/2024,3/9/1971", "other columns"),
        ("Wu, Al, 25/3/1971\nRivera, Ana, 9/3/1971", "day first"),
        ("Name\tDOB (dd/mm/yyyy)\nRivera, Ana\t09/03/1971", "day first"),
        ("Rivera, Ana, 3/9/1971\nRIVERA, ANA, 1971-03-09", "already on line 1"),
    ],
)
def test_a_row_that_is_not_understood_names_the_cause(text, cause):
    assert cause in read(text)[-1]


@pytest.mark.parametrize("line", ["Wu, Al\t1/2/1951", "Al Wu 6/1/2026"])
def test_a_date_above_the_header_is_pointed_out(line):
    assert read(f"{line}\nPatient\tDOB\nRivera, Ana\t3/9/1971") == ["This line is above the header.", ANA]


@pytest.mark.parametrize(
    ("text", "has_second_patient"),
    [
        ("Patient\tDOB\tPatient\tDOB\nAna Rivera\t3/9/1971\tAl Wu\t", True),
        ("AM patient\tDOB\tPM patient\tDOB\nAna Rivera\t3/9/1971\tAl Wu\t1/2/1951", True),
        ("Ana Rivera 3/9/1971; Al Wu 1/2/2021\nKim Vo 1/2/1950\nBo Li 1/2/1953", True),
        ("Ana Rivera 3/9/1971 and Al 1/2/1951", True),
        ("Patient\tDOB\tGuarantor\tDOB\nAna Rivera\t3/9/1971\tAl Wu\t1/2/1951", False),
        ("Patient\tDOB\tReason\tLast Visit\nAna Rivera\t3/9/1971\tSore Throat\t1/2/2021", False),
        ("Ana Rivera\t3/9/1971\tDana Maple\t6/16/26", False),
    ],
)
def test_a_second_patient_on_a_line_is_pointed_out(text, has_second_patient):
    row = read_pasted_patients(text, TODAY, Columns(names=(0,), born=1))[0]
    assert (row.patient.last_name, row.has_second_patient) == ("Rivera", has_second_patient)


@pytest.mark.parametrize(
    ("born", "is_unclear"), [("3/4/25", True), ("3/4/21", True), ("3/4/20", False), ("3/4/2025", False)]
)
def test_a_short_year_may_be_a_centenarians(born, is_unclear):
    assert read_pasted_patients(f"Name\tDOB\nWu, Al\t{born}", TODAY)[0].is_century_unclear is is_unclear


@pytest.mark.parametrize(
    ("above", "labels", "titles"),
    [
        ("Name\tPatient Since", ("Name", "Patient Since"), []),
        ("Recall list\nPaciente\tFecha", ("Paciente", "Fecha"), ["Recall list"]),
        ("Al Wu\t", ("", ""), ["Al Wu\t"]),
    ],
)
def test_the_question_shows_an_unknown_header(above, labels, titles):
    question = build_column_question(f"{above}\nAna Rivera\t3/9/2001", TODAY)
    assert (question.labels, [line.text for line in question.titles]) == (labels, titles)


AL, KIM, BO, JO = "Wu, Al\t1/2/1951", "Vo, Kim\t1/2/1952", "Li, Bo\t1/2/1953", "Ng, Jo\t1/2/1954"


@pytest.mark.parametrize(
    ("text", "providers"),
    [
        (f"Patient\tDOB\trndrng prvdr\n{AL}\telm_d", ["elm_d"]),
        (f"Patient\tDOB\tProvAbbr\tReferring Provider\n{AL}\tDOC1\tOak", ["DOC1"]),
        (f"Patient\tDOB\tprovider_last_name\tprovider_first_name\n{AL}\tElm\tDana", ["Elm, Dana"]),
        (f"Patient\tDOB\tProvince\tApproved\n{AL}\tON\tYes", [None]),
        (f"Provider: Elm\nPatient\tDOB\n{AL}\nProvider: Oak\nPatient\tDOB\n{KIM}", ["Elm", "Oak"]),
        (f"Provider: Elm\n{AL}\n{KIM}\nProvider: Oak\n{BO}", ["Elm", "Elm", "Oak"]),
        (f"Patient\tDOB\nDr. Elm\n{AL}\nLee Oak\n{KIM}", ["Dr. Elm", "None listed, below line 4"]),
        (f"Patient\tDOB\n{AL}\nProvider: Elm\n{KIM}\nProvider: Oak", [None, None]),
        (
            f'Patient\tDOB\tProvider\n{AL}\tElm\n{KIM}\t\n{BO}\tOak\n{JO}\t"',
            ["Elm", "None listed, below “Elm”", "Oak", "None listed, below “Oak”"],
        ),
    ],
)
def test_rows_that_may_have_different_providers_are_in_different_groups(text, providers):
    assert [row.provider for row in read_pasted_patients(text, TODAY) if row.patient] == providers


def test_providers_with_one_last_name_stay_apart_and_may_share_a_patient():
    text = "Patient,DOB,Provider\nRivera, Ana,3/9/1971,Maple, Dana\nRivera, Ana,3/9/1971,Maple, Lee"
    assert [row.patient and row.provider for row in read_pasted_patients(text, TODAY)] == ["Maple, Dana", "Maple, Lee"]


@pytest.mark.parametrize(
    ("text", "last_name"),
    [
        ("Rivera Soto, Ana, 3/9/1971", "Rivera Soto"),
        ("Rivera Soto,Ana\t3/9/1971", "Rivera Soto"),
        ("Wu\tAl\t1/2/1951\nRivera Soto\tAna\t3/9/1971", "Rivera Soto"),
        ("Last\tFirst\tDOB\nRivera Soto\tAna\t3/9/1971", "Rivera Soto"),
        ("De La Cruz\tAna\t3/9/1971", "De La Cruz"),
    ],
)
def test_a_last_name_of_several_words_is_not_taken_for_a_full_name(text, last_name):
    assert read(text)[-1] == (last_name, "Ana", "1971-03-09")


@pytest.mark.long
def test_a_hundred_patients_are_the_limit():
    rows = ["Name,DOB", *(f"Ana Rivera,3/9/{1920 + number}" for number in range(101))]
    assert len(read("\n".join(rows[:-1]))) == 100
    for text in ("\n".join(rows), "a\n" * 40_000, "a" * 200_000, "a" * 5000, "Name,DOB"):
        with pytest.raises(Mistake):
            read(text)


@pytest.mark.parametrize(("label", "is_asked"), [("Species", True), ("Room", False)])
def test_a_list_of_animals_is_asked_about(label, is_asked):
    assert must_select_columns(f"Patient\t{label}\tDOB\nBella Rivera\tK9\t4/2/2015", TODAY) == is_asked
