"""Decrypt, validate, hash and compare passwords before the transaction begins (rules 30–33 and 36–38).

A portal sends each password "sealed": encrypted to the workers' public key, together with the sender, the message ID
and the time. The vault holds the private keys and computes the hashes.
"""

import re
from dataclasses import dataclass
from datetime import date, timedelta
from functools import cache

from handlers.context import Context, PrepareContext
from handlers.outcomes import Refuse
from handlers.program.policy import Policy
from handlers.secrets import Contents, SealBroken
from messages.values.sentences import join_with_and

_COMMON_WORDS = frozenset(
    """
    aa ab abc abcabc abcd abcde abcdef abcdefg abcdefgh access account admin administrator america april asdf asdfgh
    asdfghjkl august autumn baseball basketball batman changeit changeme charlie chocolate computer connecticut cookie
    december default doctor dragon fall february flower football freedom friday google guest happy hello helloworld hockey
    hospital hunter iloveyou internet january jennifer jordan july june killer letmein liverpool login lovely lovelove march
    master matrix maverick may medicine mercedes michael michelle monday monkey mustang mypassword newpassword nicole november
    nurse october pass passpass passwd password passwordpassword patient pharmacist pharmacy physician pokemon prescription
    princess qazqaz qazwsx qwe qweasd qweasdzxc qwer qwert qwerty qwertyuiop ranger samsung saturday secret september shadow
    soccer spring starwars summer sunday sunshine superman superstar temp temporary test tester testing testtest thursday
    tigger trustno tuesday user wednesday welcome whatever winter yankees zaqwsx zaqxsw zxc zxcvbn zxcvbnm
    """.split()
)
"""The words in the most common passwords, and words from this field. Adding ``1!`` would meet the other requirements."""
_UNDO_SUBSTITUTIONS = str.maketrans("@4301!$5", "aaeoiiss")
_SUBSTITUTES = {"a": "@4", "e": "3", "i": "1!", "l": "1!", "o": "0", "s": "$5", "t": "7"}


@cache
def _compile_common_words() -> re.Pattern[str]:
    """Return a pattern for a common word with any substituted letters, between any digits and symbols."""
    words = ("".join(f"[{letter}{_SUBSTITUTES.get(letter, '')}]" for letter in word) for word in sorted(_COMMON_WORDS))
    return re.compile(rf"[\W\d_]*(?:{'|'.join(words)})[\W\d_]*")


def is_common_password(password: str) -> bool:
    """Return whether the password is a common word with digits and symbols: ``Password1!``, ``P@ssw0rd``, ``Summer-2026``."""
    lowercase = password.casefold()
    if _compile_common_words().fullmatch(lowercase):
        return True
    # Digits and symbols can also be inserted into the word, as in ``P@ss-w0rd``.
    without_suffix = lowercase.rstrip("0123456789!?@#$%&*+=.,-_ ")
    for variant in (lowercase, without_suffix.translate(_UNDO_SUBSTITUTIONS)):
        letters = "".join(filter(str.isalpha, variant))
        if letters in _COMMON_WORDS:
            return True
    return False


def list_unmet_requirements(password: str, policy: Policy) -> tuple[str, ...]:
    """Return what the password lacks, in words for the user (rule 30)."""
    requirements = (
        (len(password) >= policy.password_length_min, f"at least {policy.password_length_min} characters"),
        (any(character.isupper() for character in password), "an uppercase letter"),
        (any(character.islower() for character in password), "a lowercase letter"),
        (any(not character.isalnum() and not character.isspace() for character in password), "a symbol"),
    )
    return tuple(text for is_met, text in requirements if not is_met)


def compute_password_expiry(set_on: date, policy: Policy) -> date:
    """Return the first day on which a password no longer works (rule 32)."""
    return set_on + timedelta(days=policy.password_days)


def warn_of_expiring_password(context: Context, account_id: str, email: str, name: str, expires_on: date) -> None:
    """Warn that a password expires soon. The daily job and a login send at most one email a day (rules 33, 34)."""
    context.notify(
        "account.password_expiring",
        email,
        {"name": name, "expires_on": expires_on.isoformat(), "days_left": (expires_on - context.today).days},
        dedup_key=f"{account_id}:{context.today.isoformat()}",
        is_per_address=False,  # The key leaves out the address, so a changed address gets no second copy.
        due_at=context.reminders_due_at,  # The day's reminders share one time, so that they can be combined into one email.
    )


@dataclass(frozen=True, slots=True)
class NewPassword:
    """The hash of a new password."""

    password_hash: str
    compared_with: str | None
    """The stored hash at the time of the check, so that the handler can detect a change. None if the account was unknown."""


@dataclass(frozen=True, slots=True)
class CheckedPassword:
    """The result of comparing a password with the stored hash."""

    is_right: bool
    compared_with: str | None
    """The stored hash at the time of the check, so that the handler can detect a change. None if nobody has the address."""


def decrypt_secret(sealed: str, field: str, context: PrepareContext) -> Contents:
    """Return a secret in clear text. It must never be stored. Refuse a secret that cannot be opened."""
    programme = context.programme
    envelope = context.envelope
    # The legacy format has no timestamp. It is accepted in messages that an earlier release received.
    # A legacy secret counts as sealed when it was received. With None, the vault rejects that format.
    legacy_sealed_at = context.received_at if context.is_from_before_upgrade else None
    try:
        return programme.vault.open(sealed, envelope, old_sealing_at=legacy_sealed_at)
    except SealBroken as error:  # Its text is the rest of a sentence, such as "was sealed for another message".
        raise Refuse(f"{field}_not_readable", f"The {field} {error}.", field=field) from None


def _decrypt_new_password(sealed: str, context: PrepareContext) -> str:
    """Return a new password in clear text. Refuse a weak one (rule 30)."""
    password = decrypt_secret(sealed, field="password", context=context).secret
    if unmet_requirements := list_unmet_requirements(password, context.programme.policy):
        raise Refuse(
            "password_too_weak",
            f"The password must contain {join_with_and(unmet_requirements)} (rule 30).",
            field="password",
        )
    if is_common_password(password):
        text = "This password is too easy to guess because it is based on a common word. Please choose a different password."
        raise Refuse("password_too_common", text, field="password")
    return password


def hash_first_password(sealed: str, context: PrepareContext) -> str:
    """Return the hash of the password of a new registration. Refuse a weak password (rules 30, 38)."""
    return context.programme.vault.hash(_decrypt_new_password(sealed, context))


def hash_new_password(sealed: str, current_hash: str | None, context: PrepareContext) -> NewPassword:
    """Return the hash of a new password. Refuse a weak password, and the present one (rules 30, 31, 38)."""
    password = _decrypt_new_password(sealed, context)
    vault = context.programme.vault
    if current_hash is not None and vault.is_hash_of(current_hash, password):
        raise Refuse(
            "password_unchanged",
            "The new password must be different from the previous password (rule 31).",
            field="password",
        )
    return NewPassword(vault.hash(password), compared_with=current_hash)


def check_password(
    sealed: str, current_hash: str | None, context: PrepareContext, *, field: str = "password"
) -> CheckedPassword:
    """Compare the password of a login with the stored hash. Without a hash, it takes just as long and fails (rule 36).

    A password that was sealed too long ago is refused. Otherwise someone could replay a recorded login.

    ``field`` is the message field that holds the password, to which a refusal points.
    """
    contents = decrypt_secret(sealed, field=field, context=context)
    minutes = context.programme.policy.login_sealed_minutes
    if abs(context.received_at - contents.sealed_at) > timedelta(minutes=minutes):
        text = (
            f"The password was not sealed within {minutes} minutes of its arrival. "
            "Check your system clock, and seal the password again."
        )
        if field == "current_password":
            raise Refuse("current_password_not_readable", text, field=field)
        raise Refuse("password_not_readable", text, field=field)
    return CheckedPassword(
        context.programme.vault.is_password_of(current_hash, contents.secret), compared_with=current_hash
    )
