"""Stand in for a user's authenticator app."""

from handlers.secrets.one_time_codes import _make_totp


def generate_code(seed, timestamp):
    """Return the code that an app shows at this moment."""
    return _make_totp(seed).generate(timestamp.timestamp()).decode()
