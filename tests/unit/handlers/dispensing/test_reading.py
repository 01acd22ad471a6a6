"""The records of a file in memory. A file may have fifty thousand."""

from handlers.dispensing.checks.parsing import read_file
from handlers.program.policy import Policy
from tests.helpers.pharmacy_files import dispensing, file
from tests.unit.handlers.bench import NOW


def test_neighbouring_records_of_one_status_are_a_run() -> None:
    """With the line of each record."""
    read = read_file(
        file("T-1", dispensing("1"), dispensing("2"), dispensing("3", "02"), dispensing("4")), NOW, Policy()
    )

    numbers = [[content.prescription_number for content in run.contents] for run in read.runs]
    assert numbers == [["1", "2"], ["3"], ["4"]]
    assert [run.status for run in read.runs] == ["new", "void", "new"]
    assert [list(run.lines) for run in read.runs] == [[5, 8], [11], [14]]
    assert all(len(run.details) == len(run.contents) for run in read.runs)


def test_a_text_that_records_share_is_kept_once() -> None:
    """This saves a third of the memory of a large file."""
    (run,) = read_file(file("T-1", dispensing("1"), dispensing("2")), NOW, Policy()).runs

    one, other = run.contents
    assert one.patient_first_name is other.patient_first_name
    assert one.patient_zip is other.patient_zip
    assert one.payment_type is other.payment_type
    assert run.details[0] is run.details[1]
