"""Short functions to sign in on the bench, with or without a second factor."""

from handlers.outcomes import Refuse
from messages.account import AccountFactorAdded, AccountLoginAttempted
from messages.session import SessionChecked, SignedIn, session_hash
from tests.helpers.authenticator import generate_code
from tests.unit.handlers.bench import PASSWORD

SEED = "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ"
"""The seed of RFC 6238, Appendix B: 12345678901234567890."""
RECOVERY_CODES = [f"ABCD-EFGH-JKLM-NPQ{letter}" for letter in "ABCDEFGHJK"]


async def sign_in(bench, browser="one", *, address="robin@example.org", password=PASSWORD, code=None):
    return await bench.send(
        AccountLoginAttempted(
            address=address,
            password=bench.seal(password),
            session=browser and session_hash(browser),
            code=code and bench.seal(code),
        )
    )


async def who(bench, browser="one"):
    """Return the user of a browser's session, or None."""
    outcome = await bench.send(SessionChecked(session=session_hash(browser)))
    if isinstance(outcome, Refuse):
        assert outcome.code == "session_over"
        return None
    return SignedIn.model_validate(outcome.result)


def factor_added(bench, account_id="REG-1", *, seed=SEED, code=None, codes=RECOVERY_CODES, **more):
    return AccountFactorAdded(
        account_id=account_id,
        seed=bench.seal(seed),
        code=bench.seal(code or generate_code(seed, bench.now)),
        recovery_codes=bench.seal(" ".join(codes)),
        **more,
    )
