"""Show with a few comparisons that an ordinary record would pass every check, so that the checks need not run.

Each method is for a segment that has matched its pattern, so every field is valid by itself. False is no error: it only
means that the full checks must decide. The comments name the check that each condition stands in for.
"""

from collections.abc import Sequence
from datetime import date
from typing import Final

from messages.asap.dispensing import DAYS_SUPPLY_MAX, NDC, PLAUSIBLE_AGE_MAX, DispensingChecks
from messages.asap.fields import ANIMAL, FieldChecks, may_be_placeholder
from messages.asap.positions import (
    AIR_PICKUP_ID_JURISDICTION,
    AIR_SERIAL_NUMBER,
    AIR_SERIAL_STATE,
    DSP_DATE_FILLED,
    DSP_DATE_SOLD,
    DSP_DATE_WRITTEN,
    DSP_DAYS_SUPPLY,
    DSP_ERX_ORDER,
    DSP_ERX_REFERENCE,
    DSP_FILL_NUMBER,
    DSP_PHARMACIST_NPI,
    DSP_PRODUCT_ID,
    DSP_PRODUCT_ID_TYPE,
    DSP_QUANTITY,
    DSP_REFILLS_AUTHORIZED,
    DSP_RXNORM_CODE,
    DSP_RXNORM_TYPE,
    PAT_ADDITIONAL_ID,
    PAT_ADDITIONAL_ID_TYPE,
    PAT_ANIMAL_NAME,
    PAT_DATE_OF_BIRTH,
    PAT_FIRST_NAME,
    PAT_ID,
    PAT_ID_JURISDICTION,
    PAT_ID_TYPE,
    PAT_LAST_NAME,
    PAT_MIDDLE_NAME,
    PAT_SPECIES,
    PRE_DEA,
    PRE_DEA_SUFFIX,
    PRE_FIRST_NAME,
    PRE_LAST_NAME,
    PRE_NPI,
)
from messages.asap.table import get_segment_fields
from messages.asap.values import Memo

_ASAP_DATE: Final = "%Y%m%d"
"""Dates in this form can be compared as strings."""


class QuickChecks:
    """The fast path of one file. It shares the caches of the full checks, which give a false value for invalid text."""

    def __init__(
        self,
        version: str,
        today: date,
        fields: FieldChecks,
        dispensing: DispensingChecks,
        dates: Memo[str],
        numbers: Memo[int],
    ) -> None:
        self._dates, self._numbers = dates, numbers
        self._is_valid_npi, self._is_valid_dea = fields.npi, fields.dea
        self._quantities, self._ndcs = dispensing.quantities, dispensing.ndcs
        self._today = today.strftime(_ASAP_DATE)
        self._birth_date_cutoff = date(today.year - PLAUSIBLE_AGE_MAX, 12, 31).strftime(_ASAP_DATE)
        self._air_dates = tuple(field.position for field in get_segment_fields(version)["AIR"] if field.type == "DT")

    def accepts_patient(self, pat: Sequence[str]) -> bool:
        """Return True if ``FieldChecks.patient`` would find nothing."""
        born_on = pat[PAT_DATE_OF_BIRTH]
        return bool(
            # R03, R04: the date is real and not in the future.
            born_on <= self._today
            and self._dates[born_on]
            # R24: an ID's type and jurisdiction require the ID.
            and (pat[PAT_ID] or not pat[PAT_ID_TYPE])
            and (pat[PAT_ADDITIONAL_ID] or not pat[PAT_ADDITIONAL_ID_TYPE])
            and (not pat[PAT_ID_JURISDICTION] or (pat[PAT_ID_TYPE] and pat[PAT_ID]))
            # R26: an animal has an animal name, and a person has none.
            and (pat[PAT_ANIMAL_NAME].strip() if pat[PAT_SPECIES] == ANIMAL else not pat[PAT_ANIMAL_NAME])
            # R27: the name is real, and has no accent that could be garbled.
            and not may_be_placeholder(pat[PAT_LAST_NAME])
            and not may_be_placeholder(pat[PAT_FIRST_NAME])
            and (names := pat[PAT_LAST_NAME] + pat[PAT_FIRST_NAME] + pat[PAT_MIDDLE_NAME]).isascii()
            and "?" not in names
        )

    def accepts_dispensation(self, pat: Sequence[str], dsp: Sequence[str]) -> bool:
        """Return True if ``DispensingChecks`` would find nothing in a record without ingredients."""
        dates, numbers = self._dates, self._numbers
        written_on, filled_on, sold_on = dsp[DSP_DATE_WRITTEN], dsp[DSP_DATE_FILLED], dsp[DSP_DATE_SOLD]
        product_id, pharmacist_npi = dsp[DSP_PRODUCT_ID], dsp[DSP_PHARMACIST_NPI]
        return bool(
            # R03 to R07: the dates are real and in order.
            written_on <= filled_on <= self._today
            and dates[filled_on]
            and dates[written_on]
            and (not sold_on or (filled_on <= sold_on <= self._today and dates[sold_on]))
            and self._birth_date_cutoff < pat[PAT_DATE_OF_BIRTH] <= filled_on
            # R08, R11, R12: the amounts are in range.
            and numbers[dsp[DSP_FILL_NUMBER]] <= numbers[dsp[DSP_REFILLS_AUTHORIZED]]
            and self._quantities[dsp[DSP_QUANTITY]]
            and 0 < numbers[dsp[DSP_DAYS_SUPPLY]] <= DAYS_SUPPLY_MAX
            # R09: the product is a National Drug Code in its normal form.
            and dsp[DSP_PRODUCT_ID_TYPE] == NDC
            and product_id
            and self._ndcs[product_id] == product_id
            # R19: the check digit is right.
            and (not pharmacist_npi or self._is_valid_npi[pharmacist_npi])
            # R24: both fields of a pair are set, or neither.
            and (not dsp[DSP_RXNORM_TYPE]) is (not dsp[DSP_RXNORM_CODE])
            and (not dsp[DSP_ERX_REFERENCE]) is (not dsp[DSP_ERX_ORDER])
        )

    def accepts_prescriber(self, pre: Sequence[str]) -> bool:
        """Return True if ``FieldChecks.prescriber`` would find nothing."""
        npi, dea = pre[PRE_NPI], pre[PRE_DEA]
        return bool(
            # R23, R24: there is a number, and a suffix has its DEA number.
            (dea or (npi and not pre[PRE_DEA_SUFFIX]))
            # R17, R19: the check digits are right.
            and (not dea or self._is_valid_dea[dea])
            and (not npi or self._is_valid_npi[npi])
            # R27: the name is real, and has no accent that could be garbled.
            and not may_be_placeholder(pre[PRE_LAST_NAME])
            and not may_be_placeholder(pre[PRE_FIRST_NAME])
            and (names := pre[PRE_LAST_NAME] + pre[PRE_FIRST_NAME]).isascii()
            and "?" not in names
        )

    def accepts_additional(self, air: Sequence[str]) -> bool:
        """Return True if ``FieldChecks.additional`` would find nothing."""
        return bool(
            # R24: a serial number has its state.
            (air[AIR_SERIAL_STATE] or not air[AIR_SERIAL_NUMBER])
            # These fields are rare, so they are left to the full checks.
            and not air[AIR_PICKUP_ID_JURISDICTION]
            and not any(map(air.__getitem__, self._air_dates))
        )
