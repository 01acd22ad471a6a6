"""The envelope of a message, and how it is stored."""

import json
from dataclasses import replace
from datetime import UTC, datetime

from hypothesis import given
from hypothesis import strategies as st

from messages.envelope import Envelope

PLAIN = Envelope("m1", "ticket.opened", "portal", b"{}")
_TEXT = st.text(max_size=20)


@given(
    st.builds(
        Envelope,
        message_id=_TEXT,
        kind=_TEXT,
        sender=_TEXT,
        body=st.binary(max_size=20),
        content_type=_TEXT,
        content_encoding=_TEXT,
        sent_at=st.none() | st.datetimes(timezones=st.just(UTC)),
        app_id=_TEXT,
        correlation_id=_TEXT,
        reply_to=_TEXT,
        file_name=_TEXT,
        has_own_id=st.booleans(),
        original_id=_TEXT,
    )
)
def test_a_stored_envelope_is_read_back_equal(envelope: Envelope) -> None:
    again = Envelope.from_properties(
        message_id=envelope.message_id, kind=envelope.kind, sender=envelope.sender,
        properties=envelope.properties_json(), body=envelope.body,
    )  # fmt: skip
    assert again == envelope


def test_stored_properties_do_not_contain_the_body() -> None:
    kept = json.loads(replace(PLAIN, body=b"Robin Example").properties_json())
    assert "Robin" not in repr(kept)
    assert not {"body", "message_id", "kind", "sender"} & kept.keys()


def test_sender_and_id_identify_a_message() -> None:
    assert PLAIN.key == replace(PLAIN, body=b"[]", app_id="x").key
    assert PLAIN.key != replace(PLAIN, sender="gateway").key


def test_the_digest_depends_on_content_and_kind() -> None:
    assert PLAIN.digest() == replace(PLAIN, message_id="m2", sent_at=datetime(2026, 1, 1, tzinfo=UTC)).digest()
    assert PLAIN.digest() != replace(PLAIN, body=b"[]").digest()
    assert PLAIN.digest() != replace(PLAIN, kind="ticket.closed").digest()
    assert replace(PLAIN, kind="é" * 100).digest()


def test_a_message_without_id_gets_an_id_from_its_content() -> None:
    named = replace(PLAIN, message_id="").with_derived_id()
    assert named == replace(PLAIN, message_id="").with_derived_id()
    assert named.message_id.startswith("none:")
    assert (named.has_own_id, named.own_id) == (False, "")
    others = [
        replace(PLAIN, body=b"[]"),
        replace(PLAIN, sender="gateway"),
        replace(PLAIN, kind="ticket.closed"),
        replace(PLAIN, sent_at=datetime(2026, 1, 1, tzinfo=UTC)),
    ]
    assert len({one.with_derived_id().message_id for one in (PLAIN, *others)}) == 5


def test_a_reused_id_is_changed() -> None:
    """The answer still has the id of the sender."""
    other = replace(PLAIN, body=b"[]").with_reused_id()
    assert other.message_id == f"m1#{other.digest()}"
    assert other.own_id == "m1"
    assert other.with_reused_id().own_id == "m1"
    assert replace(PLAIN, has_own_id=False).with_reused_id().own_id == ""


def test_properties_of_an_earlier_version_can_be_read() -> None:
    kept = PLAIN.properties_json()
    earlier = kept[:-1] + ',"traceparent":"00-1"}'
    assert (
        Envelope.from_properties(
            message_id=PLAIN.message_id, kind=PLAIN.kind, sender=PLAIN.sender, properties=earlier, body=PLAIN.body
        )
        == PLAIN
    )
