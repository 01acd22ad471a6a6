"""Each start of a local site renews its sample files, but never discards the user's work."""

from datetime import date

from frontends.local.sample_files import write_sample_files
from messages.dispensation import DispensationRecordsSubmitted


def test_a_later_start_renews_the_dates_except_in_an_edited_file(tmp_path):
    fills, password = tmp_path / "fills.json", tmp_path / "password.json"
    password.write_text("mine")
    write_sample_files(tmp_path, date(2027, 3, 1))
    fills.write_bytes(b"\xff edited")
    write_sample_files(tmp_path, date(2027, 4, 2))
    assert (fills.read_bytes(), password.read_text()) == (b"\xff edited", "mine")
    assert "*RX1001*20270402*2*20270402*" in (tmp_path / "pharmacy.dat").read_text()
    assert (tmp_path / "pharmacy.dat").read_text().count("*SAMPLE-20270402*") == 2

    fills.unlink()
    write_sample_files(tmp_path, date(2027, 4, 2))
    assert DispensationRecordsSubmitted.model_validate_json(fills.read_text()).records[-1].filled_on == date(2027, 4, 1)
