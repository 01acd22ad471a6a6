"""Rows are read as people paste them, and a row that is unclear says why."""

from datetime import date

import pytest

from workers.portal.fields import Mistake
from workers.portal.pasted_patients import read_pasted_patients

TODAY = date(2026, 6, 15)


def read(text):
    return [
        row.problem or (row.patient.last_name, row.patient.first_name, row.patient.date_of_birth.isoformat())
        for row in read_pasted_patients(text, TODAY)
    ]


@pytest.mark.parametrize(
    "text",
    [
        "Rivera\tAna\t3/9/1971",
        "Rivera, Ana, 03-09-1971\r\n\r\n",
        "Rivera, Ana M.\t1971-03-09 00:00:00",
        "Ana Rivera,March 9, 1971",
        "Mrs. Ana Maria Rivera 09-Mar-71",
        "9:30 AM Rivera, Ana (MRN 4471) DOB: 3/9/71",
        "6/16/26\t9:30 AM\tDr. Lee\tRivera, Ana\tF\t3/9/1971\t1/5/2026\tKnee pain",
        "3/9/1971;Rivera;Ana;Knee pain",
        "Rivera,Ana,19710309",
        "12. Ana Rivera 3/9/1971",
        "Rivera, Ana 55 y.o. 3/9/1971",
        "\ufeffSchedule for 6/16/2026\n\nTime,First Name,Middle,Last Name,Provider,D.O.B.\n9:30,Ana,Maria,Rivera,Lee,3.9.1971",
        'Provider\tPatient\tBirth date\tNote\n"Lee, Kim"\t"Rivera, Ana"\t3/9/1971 (55 y)\t"Two\nlines"',
        "Patient Name,DOB,Reason\nRivera, Ana,3/9/1971,Knee pain",
        "\tLast\tFirst\tDOB\n1\tRivera Jr.\tAna\t3/9/1971\n\tLast\tFirst\tDOB",
    ],
)
def test_the_usual_forms_give_the_same_patient(text):
    assert read(text) == [("Rivera", "Ana", "1971-03-09")]


def test_names_keep_their_parts_and_a_stray_quotation_mark_hides_no_row():
    assert read("Luis de la Peña\t1/2/03\nO'Neil-Ross, Mary Ann\t12/31/99\n\"Kim Vo\t1/2/1950\nAl Wu\t1/2/1951") == [
        ("de la Peña", "Luis", "2003-01-02"),
        ("O'Neil-Ross", "Mary Ann", "1999-12-31"),
        ("Vo", "Kim", "1950-01-02"),
        ("Wu", "Al", "1951-01-02"),
    ]


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("Rivera, Ana", "No date of birth"),
        ("Rivera, Ana, 2/30/1971", "does not exist"),
        ("Rivera, Ana, 6/16/2026", "in the past"),
        ("Rivera, Ana, 3/9/1871", "120 years"),
        ("Rivera, 3/9/1971", "first and a last name"),
        ("4471, 3/9/1971", "No name"),
        ("Lee\tRivera\tAna\t3/9/1971", "header row"),
        ("Ana Rivera\tRecheck\t3/9/1971", "header row"),
        ("Recheck,Al Wu,1/2/1951\nRefill,Ana Rivera,3/9/1971", "header row"),
        (f"{'R' * 61}, Ana, 3/9/1971", "too long"),
        ("Last,First,DOB\nDe Leon,,3/9/1971", "first and a last name"),
        ("Name,DOB\nAna Rivera,26001", "could not be read"),
        ("Name,DOB,Visit\nAna Rivera,,1/5/2026", "is missing"),
        ("Wu, Al, 25/3/1971\nRivera, Ana, 9/3/1971", "day first"),
        ("Rivera, Ana, 3/9/1971\nRIVERA, ANA, 1971-03-09", "already on line 1"),
    ],
)
def test_a_row_that_is_not_understood_names_the_cause(text, cause):
    assert cause in read(text)[-1]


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


def test_a_hundred_patients_are_the_limit():
    rows = ["Name,DOB", *(f"Ana Rivera,3/9/{1920 + number}" for number in range(101))]
    assert len(read("\n".join(rows[:-1]))) == 100
    for text in ("\n".join(rows), "a\n" * 40_000, "a" * 200_000, "Name,DOB"):
        with pytest.raises(Mistake):
            read(text)
