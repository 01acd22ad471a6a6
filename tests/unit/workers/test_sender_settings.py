"""Who writes, in which language, and where answers go are settings (rules 27, 50)."""

import email
import email.policy

import pytest

from messages.errors import Misconfigured
from workers.factory import build_renderer
from workers.settings import load_settings


def test_an_e_mail_shows_what_the_site_has_set() -> None:
    """Sender, reply address, language, domain and disclaimer; what is not set is what it was."""
    settings = load_settings(
        mail_from="pmp@state.example.org", mail_reply_to="answers@state.example.org", mail_language="es",
        mail_domain="mail.example.org", disclaimer="Without warranty.",
    )  # fmt: skip
    shown = email.message_from_bytes(
        build_renderer(settings).preview("review.due_digest").content, policy=email.policy.default
    )
    assert shown["From"].addresses[0].addr_spec == "pmp@state.example.org"
    assert shown["Reply-To"].addresses[0].addr_spec == "answers@state.example.org"
    assert (shown["Content-Language"], shown["Auto-Submitted"]) == ("es", "auto-generated")
    assert shown["Message-ID"].endswith("@mail.example.org>")
    assert shown["List-Id"] == "<review.due-digest.mail.example.org>"
    text = shown.get_body(("plain",))
    assert text is not None
    assert "Without warranty." in text.get_content()


def test_by_default_answers_reach_the_contact() -> None:
    """And the disclaimer is the programme's own."""
    shown = email.message_from_bytes(build_renderer(load_settings()).preview("submission.failed").content)
    assert shown["Reply-To"] == "<pmp@example.org>"
    assert b"does not warrant" in shown.as_bytes()


@pytest.mark.parametrize("wrong", [{"mail_language": "e n"}, {"mail_reply_to": "nobody"}, {"disclaimer": "two\nlines"}])
def test_a_sender_that_cannot_be_is_refused_at_start(wrong: dict[str, str]) -> None:
    """Not at the first email."""
    with pytest.raises(Misconfigured):
        build_renderer(load_settings(**wrong))
