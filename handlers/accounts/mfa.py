"""Add, check and remove an account's multi-factor authentication (MFA) (rule 122).

A "factor" is the seed of an authenticator app (TOTP) together with a set of single-use recovery codes. The portal
generates both and sends them sealed, which means encrypted to the workers' public key. No reply therefore contains a
secret.
"""

from collections.abc import AsyncIterator
from dataclasses import dataclass, field, replace
from functools import partial

from handlers.accounts.current_password import check_current_password, compare_current_password, read_password_state
from handlers.accounts.lockout import count_login_failure
from handlers.accounts.passwords import CheckedPassword, decrypt_secret
from handlers.accounts.suspensions import record_account_change
from handlers.context import AnyContext, Context, HandlerContext, PrepareContext
from handlers.outcomes import DONE, Done, Refuse
from handlers.registry import handles
from handlers.rights.users import is_address_reused, lock_account
from handlers.secrets import SealBroken, Vault, one_time_codes
from handlers.secrets.one_time_codes import RECOVERY_CODES, recovery_hash, without_separators
from handlers.sweeps import change
from messages.account import AccountFactorAdded, AccountFactorRemoved
from store.accounts import factors, logins, sessions
from store.accounts.accounts import Account
from store.accounts.factors import Factor

_SEED_PREFIX = "seed "
"""Prefixed to a seed before encryption, so that the stored ciphertext cannot be replayed as the secret of a message."""
_FAILURES_MAX = 100
"""A password reset ends a lockout, so whoever reads the mailbox could guess forever. NIST 800-63B, 3.2.2 allows 100 failures."""
_WRONG_CODE = Refuse(
    "code_wrong", "The verification code is incorrect, has expired, or has already been used (rule 122).", field="code"
)


def decrypt_code(sealed: str | None, context: PrepareContext) -> str | None:
    """Return the code of a message in clear text, or None. It must never be stored."""
    return None if sealed is None else without_separators(decrypt_secret(sealed, field="code", context=context).secret)


async def consume_mfa_code(context: AnyContext, account: Account, factor: Factor, code: str) -> None:
    """Consume an authenticator code or a recovery code. A wrong code is refused and counts as a failed login (rules 37, 122)."""
    if one_time_codes.is_recovery_code(code):
        code_hash = recovery_hash(account.account_id, code)
        if code_hash in factor.recovery_hashes:
            remaining_hashes = tuple(stored_hash for stored_hash in factor.recovery_hashes if stored_hash != code_hash)
            await factors.save_usage(context.tx, replace(factor, recovery_hashes=remaining_hashes, failures=0))
            context.notify(
                "account.recovery_code_used", account.email, {"name": account.name, "codes_left": len(remaining_hashes)}
            )
            return
    else:
        seed = _decrypt_seed(factor, context.programme.vault)
        time_step = one_time_codes.find_time_step(seed, code, context.received_at)
        # A code from the last accepted 30-second step, or an earlier one, is a replay.
        if time_step is not None and time_step > factor.last_step:
            await factors.save_usage(context.tx, replace(factor, last_step=time_step, failures=0))
            return
        await factors.save_usage(context.tx, replace(factor, failures=factor.failures + 1))
    raise await count_login_failure(context, account.email, account, _WRONG_CODE)


def _decrypt_seed(factor: Factor, vault: Vault) -> str:
    if factor.failures >= _FAILURES_MAX:
        raise Refuse(
            "code_unusable",
            "Too many incorrect verification codes have been entered. Please use a recovery code.",
            field="code",
        )
    try:
        return vault.decrypt(factor.seed).removeprefix(_SEED_PREFIX)
    except SealBroken as error:
        raise Refuse(
            "code_unusable", f"The authenticator app's setup key {error}. Please use a recovery code.", field="code"
        ) from None


@dataclass(frozen=True, slots=True)
class NewFactor:
    """A factor that was checked, and the result of checking the current password."""

    factor: Factor = field(repr=False)
    password: CheckedPassword | None


def prepare_factor(message: AccountFactorAdded, context: PrepareContext) -> NewFactor:
    """Check that the user's app produces the right code for the seed. Then encrypt the seed and hash the recovery codes."""
    # ``decrypt_secret`` refuses the message if the value cannot be decrypted, and its refusal points to ``field``.
    seed = without_separators(decrypt_secret(message.seed, field="seed", context=context).secret)
    if not one_time_codes.is_seed(seed):
        raise Refuse("factor_too_weak", "The seed must be 32 or 64 base32 characters long.", field="seed")
    recovery_text = decrypt_secret(message.recovery_codes, field="recovery_codes", context=context).secret
    codes = {without_separators(code) for code in recovery_text.split()}
    if len(codes) != RECOVERY_CODES or not all(map(one_time_codes.is_recovery_code, codes)):
        text = (
            f"Provide {RECOVERY_CODES} different recovery codes, separated by spaces. "
            "Each must have 16 to 64 letters and digits."
        )
        raise Refuse("factor_too_weak", text, field="recovery_codes")
    # This is the 30-second interval in which the code is valid. It is stored, so that the code cannot be used again.
    time_step = one_time_codes.find_time_step(seed, decrypt_code(message.code, context) or "", context.received_at)
    if time_step is None:
        raise _WRONG_CODE
    factor = Factor(
        message.account_id,
        seed=context.programme.vault.sealing_key.encrypt(_SEED_PREFIX + seed),
        last_step=time_step,
        failures=0,
        recovery_hashes=tuple(sorted(recovery_hash(message.account_id, code) for code in codes)),
        added_at=context.now,
    )
    # The password is only compared here. The handler refuses a wrong one, so that it counts as a failed login.
    return NewFactor(factor, compare_current_password(message.current_password, context))


@handles(AccountFactorAdded, prepare=prepare_factor, read_first=read_password_state)
async def add_factor(context: HandlerContext[AccountFactorAdded, NewFactor]) -> Done:
    """Store the factor. End the other sessions, because they began without it (rule 122)."""
    message = context.message
    prepared = context.prepared
    account = await lock_account(context, message.account_id)
    if prepared.password is None and await factors.get(context.tx, account.account_id) is not None:
        text = (
            "Multi-factor authentication (MFA) is already set up for this account. "
            "The current password is required to replace it (rule 122)."
        )
        raise Refuse("field_missing", text, field="current_password")
    await check_current_password(context, account, prepared.password)
    await factors.put(context.tx, prepared.factor)
    await sessions.end_all_for_holder(context.tx, account.account_id, except_hash=message.session or "")
    await record_account_change(
        context, account.account_id, change_type="factor_added", ground="reported", actor="user"
    )
    context.notify(
        "account.factor_added", account.email, {"name": account.name, "changed_on": context.today.isoformat()}
    )
    return DONE


@handles(AccountFactorRemoved)
async def remove_factor(context: HandlerContext[AccountFactorRemoved]) -> Done:
    """Remove the factor of a user who has lost it, and end the user's sessions (rule 122)."""
    message = context.message
    account = await lock_account(context, message.account_id)
    if await factors.get(context.tx, account.account_id) is None:
        raise Refuse(
            "no_factor", "Multi-factor authentication (MFA) is not set up for this account.", field="account_id"
        )
    await factors.remove(context.tx, account.account_id)
    await sessions.end_all_for_holder(context.tx, account.account_id)
    await record_account_change(
        context,
        account.account_id,
        change_type="factor_removed",
        ground="administrator",
        actor=message.administrator,
        reason=message.reason,
    )
    if not await is_address_reused(context.tx, account):  # Otherwise the lockout and the mailbox are the next user's.
        await logins.clear(context.tx, account.email)
        template_vars = {"name": account.name, "changed_on": context.today.isoformat()}
        context.notify("account.factor_removed", account.email, template_vars)
    return DONE


async def encrypt_to_newest_key(context: Context) -> AsyncIterator[None]:
    """Encrypt all seeds to the newest sealing key, a page at a time, so that older keys can be retired."""
    vault = context.programme.vault
    for key_id in await factors.count_by_key(context.tx):
        if not vault.has_key(key_id) or key_id == vault.sealing_key.key_id:
            continue
        async for page in factors.iter_by_key(context.tx, key_id):
            for factor in page:
                try:
                    seed = vault.sealing_key.encrypt(vault.decrypt(factor.seed))
                except SealBroken:  # it keeps its key, so `pmp keys list` still shows it
                    continue
                await change(context, partial(_set_seed, factor=factor, seed=seed))
            yield  # lets the scheduler commit this page


async def _set_seed(context: Context, factor: Factor, seed: str) -> None:
    await factors.set_seed(context.tx, replace(factor, seed=seed), previous_seed=factor.seed)
