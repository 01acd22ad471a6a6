"""The description of a dead letter whose body has only brackets."""

from messages.redaction import describe_redacted_body


def test_a_deeply_nested_body_is_described():
    for depth in (*range(900, 1000, 3), 1200, 5000):
        assert len(describe_redacted_body(b"[" * depth + b"]" * depth)) == 1
