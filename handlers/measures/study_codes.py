"""Make the codes that stand for patients, prescribers and pharmacies in a study's table (rule 129)."""

import hmac
import json
import secrets
from collections.abc import Iterable, Sequence, Set
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final, Literal, NamedTuple

from handlers.measures.fills import Fill
from handlers.measures.prescribers import Prescribers
from handlers.reviews.attribution import read_prescriber
from messages.errors import Invalid
from store.measures.reading import Account

_KEY_BYTES_MIN: Final = 32
KEY_FILE_BYTES_MAX: Final = 4096
"""A larger file is something else, such as a document or a device, whose content would be different the next time."""
_CODE_BYTES: Final = 8
"""With ten million patients, two of them share a code in about three of a million files."""
_FINGERPRINT_BYTES: Final = 4


@dataclass(frozen=True, slots=True)
class StudyKey:
    """The secret from which a study's codes are derived. By default it is random."""

    _secret: bytes = field(default_factory=lambda: secrets.token_bytes(_KEY_BYTES_MIN), repr=False)

    @classmethod
    def parse(cls, content: bytes) -> StudyKey:
        """Read a key file, which has either random bytes or text.

        An editor or a mail program may change a text's encoding and line ends. That must not change a study's codes.

        Raises:
            Invalid: The key is too short or too long.
        """
        if len(content) > KEY_FILE_BYTES_MAX:
            raise Invalid(f"The file has more than {KEY_FILE_BYTES_MAX:,} bytes, so it is probably not a key.")
        secret = content
        with suppress(UnicodeError):  # Random bytes are hardly ever valid text.
            encoding = json.detect_encoding(content)
            text = content.decode(encoding)
            # One key in a hundred has a zero among its first two bytes, as UTF-16 without a byte order mark does.
            if encoding not in ("utf-16-le", "utf-16-be") or text[:2].isascii():
                secret = " ".join(text.split()).encode()
        if len(secret) < _KEY_BYTES_MIN:
            raise Invalid(
                f"The key must have at least {_KEY_BYTES_MIN} bytes, but has {len(secret)}. "
                "Create one with `openssl rand -hex 32`."
            )
        return cls(secret)

    @property
    def fingerprint(self) -> str:
        """A name for the key that does not reveal it. It shows whether two files have the same codes."""
        return hmac.digest(self._secret, b"fingerprint", "sha256")[:_FINGERPRINT_BYTES].hex()

    def make_code(self, prefix: Literal["PT", "PR", "PH"], identifier: str) -> str:
        """Return the code of a patient, prescriber or pharmacy. The prefix keeps spreadsheets from reading it as a number."""
        digest = hmac.digest(self._secret, f"{prefix} {identifier}".encode(), "sha256")
        return prefix + digest[:_CODE_BYTES].hex()


class _ResolvedPrescriber(NamedTuple):
    code: str
    role: str
    """It is empty for a prescriber without an account."""


class PrescriberCodes:
    """Gives each prescriber one code, by the same rules as the quarterly measures.

    Only after the last fill is it known which numbers are one person's. Until then, each number has a provisional code.
    If several people share a DEA number, the first one who is read gets the bare number, and the others get a suffix after "/".
    """

    def __init__(self, accounts: Iterable[Account], key: StudyKey) -> None:
        self._prescribers = Prescribers(accounts)
        self._key = key
        self._first_npis: dict[str, str] = {}

    def add(self, fills: Sequence[Fill]) -> list[str]:
        """Add the fills of one patient, and return the provisional code of each fill's prescriber."""
        self._prescribers.separate_shared_numbers(fills)  # This changes ``fill.prescriber``.
        self._prescribers.add(fills)
        for fill in fills:
            if not self._first_npis.get(fill.prescriber):
                self._first_npis[fill.prescriber] = read_prescriber(fill.original).npi
        return [self._make_code(fill.prescriber) for fill in fills]

    def resolve(self) -> dict[str, _ResolvedPrescriber]:
        """Return the final code and the role for each provisional code."""
        shared_numbers = {number.partition("/")[0] for number in self._first_npis if "/" in number}
        resolved: dict[str, _ResolvedPrescriber] = {}
        for account, numbers in self._prescribers.group_numbers():
            if account:
                main_number = account.numbers[0]  # It keeps the code that it had before the account existed.
                prescriber = _ResolvedPrescriber(self._make_code(main_number), account.role)
            else:
                (number,) = numbers
                prescriber = _ResolvedPrescriber(self._make_code(self._identify(number, shared_numbers)), role="")
            resolved |= dict.fromkeys(map(self._make_code, numbers), prescriber)
        return resolved

    def _identify(self, number: str, shared_numbers: Set[str]) -> str:
        """Add the NPI to a bare shared number, because in the next file a colleague may be the first one who is read."""
        return f"{number}/{self._first_npis.get(number, '')}" if number in shared_numbers else number

    def _make_code(self, identifier: str) -> str:
        return identifier and self._key.make_code("PR", identifier)
