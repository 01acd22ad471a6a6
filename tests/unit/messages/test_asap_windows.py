"""The segments of an ASAP file do not depend on where a window ends."""

from messages.asap.frame import WINDOW_BYTES, open_frame


def test_a_segment_that_is_alone_in_its_window_loses_its_leading_space():
    head = b"TH*4.2*1*01**20260131*1200*P**~~ IS*".ljust(WINDOW_BYTES - 2, b"A")
    *_, last_window = open_frame(head + b"~ TT*1*3~").windows()
    assert last_window == ["TT*1*3"]
