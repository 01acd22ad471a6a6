"""The result of an email depends only on the step and on the code of the server's answer."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from notifier.conversation import Stage, result_of_reply
from notifier.transport import Accepted, Refused, SendResult, ServerMisconfigured, Temporary, Unknown, sanitize_reply


@pytest.mark.parametrize(
    ("stage", "code", "outcome"),
    [
        (Stage.CONTENT, 250, Accepted("ok")),
        (Stage.CONTENT, 451, Temporary(451, "ok")),
        (Stage.CONTENT, 552, Refused(552, "ok")),
        (Stage.CONTENT, 554, Refused(554, "ok")),
        (Stage.CONTENT, 99, Unknown("the reply to the message content was not a valid SMTP reply")),
        (Stage.RECIPIENT, 421, Temporary(421, "ok")),
        (Stage.RECIPIENT, 450, Temporary(450, "ok")),
        (Stage.RECIPIENT, 550, Refused(550, "ok")),
        (
            Stage.DATA,
            250,
            Temporary(None, "the reply to the DATA command was not a valid SMTP reply"),
        ),
        (Stage.DATA, 554, Refused(554, "ok")),
        (Stage.SENDER, 451, Temporary(451, "ok")),
        (Stage.SENDER, 552, Refused(552, "ok")),
        (Stage.SENDER, 550, ServerMisconfigured("550 at the sender (MAIL): ok")),
        (Stage.CONNECT, 554, ServerMisconfigured("554 at the connection: ok")),
        (Stage.CONNECT, 421, Temporary(421, "ok")),
    ],
)
def test_a_code_at_a_stage_is_one_outcome(stage: Stage, code: int, outcome: SendResult) -> None:
    """A refusal concerns this email only after the server knows the recipient."""
    assert result_of_reply(stage, code, "ok") == outcome


@pytest.mark.parametrize("stage", list(Stage))
@pytest.mark.parametrize("code", [454, 530, 534, 535, 538])
def test_a_failed_login_is_a_wrong_setting_at_any_step(stage: Stage, code: int) -> None:
    """Sending pauses. No email is given up."""
    assert isinstance(result_of_reply(stage, code, "x"), ServerMisconfigured)


@pytest.mark.parametrize(
    ("reply", "result"),
    [
        ("4.7.0 Too many login attempts", Temporary),
        ("Temporary authentication failure", Temporary),
        ("4.7.1 Relay access denied", ServerMisconfigured),
        ("5.7.3 Wrong login, try again", ServerMisconfigured),
    ],
)
def test_a_454_at_the_login_is_temporary_if_it_says_so(reply, result):
    assert isinstance(result_of_reply(Stage.CONNECT, 454, reply), result)


@given(st.sampled_from(list(Stage)), st.integers(min_value=-1, max_value=999))
def test_only_an_answer_to_the_content_means_sent(stage: Stage, code: int) -> None:
    """Before the content, the result is never unknown."""
    outcome = result_of_reply(stage, code, "x")
    assert isinstance(outcome, Accepted) == (stage is Stage.CONTENT and 200 <= code < 300)
    assert stage is Stage.CONTENT or not isinstance(outcome, Unknown)


@given(st.text(max_size=400))
def test_a_stored_reply_is_short_and_plain(text: str) -> None:
    """No address, no control character, at most 200 characters."""
    stored = sanitize_reply(text + " <robin@example.org>: no such user")
    assert "robin@" not in stored
    assert len(stored) <= 200
    assert stored.isascii()
    assert stored.isprintable()
