"""The structure of a body shows none of its values."""

from messages.redaction import describe_redacted_body


def test_a_short_name_in_a_damaged_file_is_not_shown_as_a_segment() -> None:
    """The header lacks a field, so the separator is taken for the terminator too."""
    body = b"TH*4.2*1*01**20260102*1200*P~IS***~PAT*******LEE*ANN****1 ELM ST**RYE*NY~"
    assert dict(describe_redacted_body(body)).keys() <= {"TH", "(unnamed)"}


def test_the_segments_of_a_file_are_counted() -> None:
    body = b"TH*4.2*1*01**20260102*1200*P**~~IS*1*A~PAT*******LEE~LEE*ANN~PAT*******KIM~TT*1*5~"
    assert dict(describe_redacted_body(body)) == {
        "TH": "1 segment",
        "IS": "1 segment",
        "PAT": "2 segments",
        "(unnamed)": "1 segment",
        "TT": "1 segment",
    }
