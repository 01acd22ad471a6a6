"""Decide which registered dispenser a submission's pharmacy is, and whether it may be a treatment program (rules 48, 98).

A pharmacy reports up to three ``numbers``, always in the order DEA, NPI, NCPDP, and with an empty text for a missing one. Its
records are stored under the first that it has.
"""

from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from store.dispensing.dispensers import Dispenser, Facility
from store.dispensing.treatment_statuses import PROGRAM, UNDECIDED, Status


class PharmacyIdentity(NamedTuple):
    """What the register says about a pharmacy's numbers."""

    dispenser: Dispenser | None
    facility: Facility
    """The registered type of facility, or else the one that the pharmacy has declared."""
    is_program: bool
    """Whether it reports under the number of a registered treatment program."""
    sign: Status | None
    """The reason to suspect that it is a treatment program, if any."""
    other_entries: tuple[str, ...]
    """The keys of the entries that have its NPI or NCPDP number, but not the number under which it reports."""


class RegisterLookup:
    """The part of the register that one batch needs.

    Args:
        entries: The dispensers by their current and former numbers.
        statuses: What is known about being a treatment program, by a dispenser's key.
        programs: Each number under which a dispenser is or was a registered program, with that dispenser's key.
    """

    def __init__(
        self, entries: Mapping[str, Dispenser], statuses: Mapping[str, Status], programs: Collection[tuple[str, str]]
    ) -> None:
        self._entries = entries
        self._statuses = statuses
        self._programs = programs

    def get(self, number: str) -> Dispenser | None:
        """Return the dispenser that one number identifies."""
        return self._entries.get(number)

    def identify(self, numbers: Sequence[str], declared_facility: Facility) -> PharmacyIdentity:
        """Return who a pharmacy is. ``declared_facility`` is the type that it gives itself in the submission."""
        declares_program = declared_facility == PROGRAM
        match = self._find_dispenser(numbers)
        is_other_site = match is not None and self._is_other_program_site(
            numbers, match, declares_program=declares_program
        )
        dispenser = None if is_other_site else match
        others = self._find_other_entries(numbers)
        stored_under = next(filter(None, numbers), "")
        # A former number may be a seller's, which a decision about the buyer does not cover.
        is_decided = (
            dispenser is not None and self.is_denied(dispenser) and stored_under not in dispenser.former_numbers
        )
        return PharmacyIdentity(
            dispenser=dispenser,
            facility=PROGRAM if is_other_site else self._choose_facility(dispenser, declared_facility),
            is_program=dispenser is not None and self._is_program_number(stored_under, dispenser),
            sign=None if is_decided else self._find_sign(others, declares_program=declares_program),
            other_entries=tuple(other.dispenser for other in others),
        )

    def _find_dispenser(self, numbers: Sequence[str]) -> Dispenser | None:
        """Return the dispenser of the first known number. A former number does not count if all others speak against it.

        That number may have been mistyped in the register, and the submission may be from the pharmacy that really has it.
        """
        number = next((number for number in numbers if number in self._entries), None)
        if number is None:
            return None
        dispenser = self._entries[number]
        if number not in dispenser.former_numbers or not self.has_conflicting_numbers(numbers, dispenser):
            return dispenser
        is_confirmed = any(other in dispenser.numbers for other in numbers if other != number)
        return dispenser if is_confirmed else None

    def has_conflicting_numbers(self, numbers: Sequence[str], dispenser: Dispenser) -> bool:
        """Return whether a number differs from the dispenser's registered one, or belongs to another dispenser."""
        registered_numbers = (dispenser.dea, dispenser.npi, dispenser.ncpdp)
        dea, npi, ncpdp = numbers
        # The sites of an organization share an NPI, which only one entry can list.
        has_own_dea = bool(dea) and dea == dispenser.dea
        if has_own_dea and not dispenser.npi:
            npi = ""
        if has_own_dea and self._may_share_ncpdp(dispenser, ncpdp):
            ncpdp = ""
        for number, registered_number in zip((dea, npi, ncpdp), registered_numbers, strict=True):
            if not number or number == registered_number or number in dispenser.former_numbers:
                continue
            if registered_number or number in self._entries:
                return True
        return False

    def _may_share_ncpdp(self, dispenser: Dispenser, ncpdp: str) -> bool:
        """Return whether the dispenser may have another entry's NCPDP number, as a program's sites do."""
        holder = self._entries.get(ncpdp)
        return (
            not dispenser.ncpdp
            and holder is not None
            and (self._counts_as_program(dispenser) or self._counts_as_program(holder))
        )

    def _is_other_program_site(self, numbers: Sequence[str], dispenser: Dispenser, *, declares_program: bool) -> bool:
        """Return whether a treatment program reports under a DEA number that the matching dispenser does not have.

        The sites of a program often share an NPI, so this is more likely another site than a sale.
        """
        dea = numbers[0]
        has_other_dea = bool(dea and dispenser.dea) and dea not in dispenser.numbers
        return has_other_dea and (declares_program or self._counts_as_program(dispenser))

    def _find_other_entries(self, numbers: Sequence[str]) -> list[Dispenser]:
        """Return the entries that have one of these numbers now, but never had the first, under which records are stored."""
        reported = filter(None, numbers)
        first = next(reported, "")
        others = []
        for number in reported:
            holder = self._entries.get(number)
            if holder and first != holder.dea and first not in holder.numbers and number in holder.current_numbers:
                others.append(holder)
        return others

    def _choose_facility(self, dispenser: Dispenser | None, declared_facility: Facility) -> Facility:
        """Return the registered type, or else the declared one, unless an administrator has decided against that."""
        if dispenser is None:
            return declared_facility
        if declared_facility == PROGRAM and self.is_denied(dispenser):
            return dispenser.facility
        return dispenser.facility or declared_facility

    def _is_program_number(self, number: str, dispenser: Dispenser) -> bool:
        """Return whether the dispenser is a registered program under this number. A sale does not change a former number."""
        is_current_program = dispenser.facility == PROGRAM and number not in dispenser.former_numbers
        return is_current_program or (number, dispenser.dispenser) in self._programs

    def _find_sign(self, others: Sequence[Dispenser], *, declares_program: bool) -> Status | None:
        """Return the status that a pharmacy gets by declaring itself a treatment program, or by using a program's number."""
        if declares_program:
            return "records"
        return "shared" if any(map(self._counts_as_program, others)) else None

    def _counts_as_program(self, dispenser: Dispenser) -> bool:
        """Return whether the dispenser is a treatment program, or counts as one until that is decided."""
        return dispenser.facility == PROGRAM or self._statuses.get(dispenser.dispenser) in UNDECIDED

    def is_denied(self, dispenser: Dispenser) -> bool:
        """Return whether it was decided that the dispenser is not a treatment program."""
        return dispenser.facility != PROGRAM and self._statuses.get(dispenser.dispenser) == "denied"
