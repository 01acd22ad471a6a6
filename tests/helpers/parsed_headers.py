"""Parse each header of a received email once in a test process. Python parses it again on every access."""

from email.policy import EmailPolicy
from functools import lru_cache

_LENGTH_MAX = 200  # Tests of memory limits send huge headers, which must not stay.


def share_parsed_headers():
    """Make all emails reuse each other's headers, which are immutable."""
    parse = EmailPolicy.header_fetch_parse
    parse_once = lru_cache(maxsize=1000)(parse)

    def fetch(policy, name, value):
        is_short_text = type(value) is str and len(value) <= _LENGTH_MAX
        return (parse_once if is_short_text else parse)(policy, name, value)

    EmailPolicy.header_fetch_parse = fetch
