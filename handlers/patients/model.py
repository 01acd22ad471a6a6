"""Decide whether two records describe the same patient, by the Fellegi-Sunter method (rules 29, 82, 85, 117).

A name variant is one way in which a patient's name, birth date and other details were written. Two variants are
compared in three steps:

1. Each field gets a comparison level, such as "equal", "slip" (one typing error) or "other" (different).
2. Each level adds or subtracts a weight in bits, where one bit doubles the odds of a match. Rare names and addresses add more
   than common ones. Relatives share a last name, street and phone, so there are two scores: how much likelier one person is
   than two strangers, and how much likelier than two relatives. The lower score counts.
3. The result is "same" from 10 bits, unless a veto applies (``ComparisonResult.has_veto``), and "probable" from 5 bits.
   Below that it is "weak" or "none", except that a shared patient key gives at least "weak", and "probable" if nothing
   contradicts it.

For example, in an empty database, two records of Maria Garcia have the same birth date, sex, street and ZIP code::

                      against a stranger    against a relative
    prior                   -20                    -2
    last name                12.3                   0
    first name                9.0                   7
    birth date               15                     6
    sex                       0                     1
    street and ZIP           17                     0
    score                    33.3                  12     The lower score is 12, and there is no veto: "same".

Her twin Lucia has a different first name, which weighs -6 in both columns. That gives 18.3 and -1, so the result is "weak".

The model never merges patients. Records under different keys remain two patients until an administrator merges them, or
``automatic_merges.py`` does. An administrator's decision overrides the model. Until then, a likely match only adds a caution to a
report, and lets clinical alerts add up the two patients' fills (``alert_groups.py``). ``docs/evaluation.md`` has the error rates.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cache
from itertools import starmap
from math import log2
from typing import Final, Literal, NamedTuple

from handlers.patients.comparison_levels import (
    compare_birth_dates,
    compare_first_name,
    compare_middle_names,
    compare_name,
    differ_by_typo,
    prepare_name,
)

Likeness = Literal["none", "weak", "probable", "same"]
_LIKENESSES: Final = ("none", "weak", "probable", "same")
SAME_BITS: Final = 10
PROBABLE_BITS: Final = 5
LISTED_BITS: Final = -4
"""A search lists a person whose score against a stranger is at least this."""
_WEAK_RELATIVE_BITS: Final = -2
"""A weak match needs at least this score against a relative."""
_SECOND_FACT_BITS: Final = 8
"""An address or phone number with at least this weight confirms a match of names and birth date."""

_STRANGER_PRIOR_BITS: Final = -20
_PRIOR_PATIENTS: Final = 2**20
"""The prior against a stranger is one in this many, or one in all patients if the database has more."""
_RELATIVE_PRIOR_BITS: Final = -2
_SWAPPED_NAMES_BITS: Final = -2.0

_ASSUMED_PATIENTS: Final = 20_000
"""Names are counted as if the database had this many additional patients, so that a new database gives usable weights."""
_LAST_NAME_RARITY: Final = (4, 16)
"""How many of the assumed patients have any one last name, and the highest weight that a last name can have."""
_FIRST_NAME_RARITY: Final = (40, 12)
_UNIQUE_HOME_BITS: Final = 19
_FAMILY_SIZE: Final = 4

_NEXT_DOOR_BITS: Final = 10
_STREET_ONLY_BITS: Final = 8
_ZIP_ONLY_BITS: Final = 5
_OTHER_ZIP_BITS: Final = -2
_OTHER_PHONE_BITS: Final = -1

# The most that a street and a middle name can add to the scores of a search index entry, which has neither.
_STRANGER_GAIN_IN_SAME_ZIP: Final = 17
_STRANGER_GAIN_ELSEWHERE: Final = 10
_RELATIVE_GAIN: Final = 9

_SEXES: Final = frozenset({"F", "M"})

_WEIGHTS: Final[Mapping[str, Mapping[str, tuple[int, int]]]] = {
    "last name": {
        "equal": (0, 0),
        "word": (-3, 0),  # One word of a double name is shared.
        "slip": (-4, 0),
        "similar": (3, 0),
        "initial": (0, -1),
        "other": (-5, -3),
        "": (0, 0),
    },
    "first name": {
        "equal": (0, 7),
        "word": (-3, 3),
        "nickname": (-3, 4),
        "slip": (-3, 3),
        "similar": (2, 1),
        "initial": (1, 0),
        "middle": (2, 0),  # It is the other record's middle name.
        "other": (-6, -6),
        "": (0, 0),
    },
    "birth date": {
        "equal": (15, 6),
        "birthday": (1, -1),  # The month and day are equal, but the years are a generation apart.
        "generation": (-7, -7),
        "slip": (5, 3),
        "part": (1, 0),  # Two of year, month and day are equal.
        "other": (-6, -1),
    },
    "sex": {"equal": (0, 1), "other": (-5, -4), "": (0, 0)},
    "middle name": {
        "equal": (5, 2),
        "fitting": (3, 2),  # An initial fits, or one of two middle names is missing.
        "slip": (2, 0),
        "other": (-4, -3),
        "": (0, 0),
    },
    "suffix": {
        "other": (-6, -8),
        "one": (0, -3),  # Only one record has a suffix such as Jr., and the birth dates differ.
        "": (0, 0),
    },
    "identity number": {
        "equal": (18, 7),
        "child": (18, 3),  # It is equal, but a child's record may carry a parent's number.
        "slip": (10, 1),
        "other": (-5, -4),
        "": (0, 0),
    },
}
"""The weight of each field's levels, against a stranger and against a relative. The empty level means no evidence."""
_CLOSE_LEVELS: Final = frozenset({"equal", "word", "nickname", "slip"})
"""At these levels, the rarity of the name is added to the score against a stranger."""
_AGREEING_LEVELS: Final = frozenset({"equal", "fitting", "child"})


class NameVariant(NamedTuple):
    """A name variant: one way in which a person was written, normalized for comparison. Unknown values are empty."""

    middle: tuple[str, ...] = ()
    """The words of the middle name, in lowercase. ``last`` and ``first`` have the same format."""
    numbers: tuple[tuple[str, str, str], ...] = ()
    """The identity numbers, such as a driver's license. Each has a type, an issuer and the number itself."""
    generation: int = 0
    """The name's suffix: 1 for Sr., 2 for Jr., 3 for III, and 0 for none."""
    last: tuple[str, ...] = ()
    first: tuple[str, ...] = ()
    born_on: str = ""
    """The birth date as YYYY-MM-DD."""
    sex: str = ""
    zip: str = ""
    street: str = ""
    """The house number and the first word of the street, such as ``12 ELM``."""
    phone: str = ""
    is_child: bool = False
    """Whether the patient was a minor on the day of the fill."""
    key: str = ""
    """The patient key."""

    @property
    def values(self) -> list[tuple[str, str]]:
        """Return the values that are weighted by their rarity, each with the name of its field."""
        values = [("last", "".join(self.last)), ("first", "".join(self.first))]
        if self.street:
            values.append(("street", f"{self.street} {self.zip}"))
        if self.phone:
            values.append(("phone", self.phone))
        return values


@dataclass(slots=True)
class ValueFrequencies:
    """The frequencies of names, streets and phone numbers, as far as they have been loaded."""

    patients: int = 0
    """The number of patient keys in the database."""
    keys_with: dict[tuple[str, str], int] = field(default_factory=dict)
    """The number of patient keys that have a value, by field name and value."""

    def select(self, forms: Iterable[NameVariant]) -> ValueFrequencies:
        """Return a copy with the values of only these variants, so that those of other patients cannot change a score."""
        values = {value for form in forms for value in form.values}
        return ValueFrequencies(self.patients, {value: self.keys_with[value] for value in values})

    def bits_of_name(self, kind: str, name: str, other: str) -> float:
        """Return the rarity of the more common of two spellings. ``kind`` is "last" or "first"."""
        key_count = max(self.keys_with.get((kind, name), 0), self.keys_with.get((kind, other), 0))
        assumed_keys, bits_max = _LAST_NAME_RARITY if kind == "last" else _FIRST_NAME_RARITY
        return min(log2((self.patients + _ASSUMED_PATIENTS) / (key_count + assumed_keys)), bits_max)

    def bits_of_home(self, kind: str, value: str) -> float:
        """Return the rarity of a "street" or "phone": 17 bits for a family, 12 for a nursing home."""
        key_count = self.keys_with.get((kind, value), 0)
        return _UNIQUE_HOME_BITS - log2(max(key_count, _FAMILY_SIZE))


class FieldLevels(NamedTuple):
    """How well each field of two records agrees, in the words of ``comparison_levels.py``."""

    last_name: str
    first_name: str
    birth_date: str
    sex: str
    middle_name: str
    suffix: str
    identity_number: str


class ComparisonResult(NamedTuple):
    """The result of comparing two name variants."""

    stranger: float
    """The score in bits for one person rather than two strangers."""
    relative: float
    """The score in bits for one person rather than two relatives."""
    levels: tuple[str, str, str, str, str, str, str]
    """The levels of last name, first name, birth date, sex, middle name, suffix and identity number."""
    home_bits: float
    """How much of ``stranger`` comes from the street, ZIP code and phone number."""
    forms: tuple[NameVariant, NameVariant]
    """The two variants, in the order in which they were passed."""

    @property
    def field_levels(self) -> FieldLevels:
        """Return ``levels`` by name. That field is a plain tuple, because one is built for every candidate of a search."""
        return FieldLevels(*self.levels)

    @property
    def bits(self) -> float:
        """Return the lower score, which is the one that counts."""
        return min(self.stranger, self.relative)

    @property
    def has_confirming_detail(self) -> bool:
        """Return whether an identity number, the address or the phone confirms the names and birth date."""
        _last, _first, _birth, _sex, _middle, _suffix, number = self.levels
        return number in ("equal", "child") or self.home_bits >= _SECOND_FACT_BITS

    @property
    def is_contradicted(self) -> bool:
        """Return whether the middle names, the suffixes or the identity numbers are completely different."""
        _last, _first, _birth, _sex, middle, suffix, number = self.levels
        return "other" in (middle, suffix, number)

    @property
    def has_veto(self) -> bool:
        """Return whether a field rules out the result "same", however high the scores are."""
        last, first, birth, sex, middle, suffix, number = self.levels
        if first != "equal" or birth not in ("equal", "slip"):
            return True
        if "other" in (sex, number) or suffix:
            return True
        # Only an adult's identity number outweighs a different middle or last name.
        has_other_name = middle == "other" or last in ("other", "initial")
        if has_other_name and number != "equal":
            return True
        needs_confirmation = last != "equal" or birth != "equal"
        return needs_confirmation and not self.has_confirming_detail

    @property
    def _has_same_key(self) -> bool:
        form, other = self.forms
        return form.key == other.key != ""

    @property
    def likeness(self) -> Likeness:
        """Return how sure it is that the two variants are one person."""
        if self.stranger >= PROBABLE_BITS and self.relative >= PROBABLE_BITS:
            return "same" if self.bits >= SAME_BITS and not self.has_veto else "probable"
        if self._has_same_key:
            return "weak" if self.is_contradicted else "probable"
        return "weak" if self.stranger >= 0 and self.relative >= _WEAK_RELATIVE_BITS else "none"

    @property
    def is_probable(self) -> bool:
        """Return whether the result is "probable" or "same"."""
        return self.likeness in ("probable", "same")

    @property
    def counts_together(self) -> bool:
        """Return whether emailed alerts add up the records. Unless they are "same", the alert says that it is uncertain."""
        is_undisputed = not self.has_veto or (self._has_same_key and not self.is_contradicted)
        return self.is_probable and (self.has_confirming_detail or is_undisputed)

    @property
    def rank(self) -> tuple[int, bool, float]:
        """Return a sort key that orders results from the worst match to the best."""
        return _LIKENESSES.index(self.likeness), self.counts_together, self.bits

    @property
    def agrees(self) -> tuple[str, ...]:
        """Return the names of the fields that agree."""
        fields = [name for name, level in zip(_WEIGHTS, self.levels, strict=True) if level in _AGREEING_LEVELS]
        home_fields = [name for name, (value, other) in self._pair_home_fields() if value == other]
        return *fields, *home_fields

    @property
    def differs(self) -> tuple[str, ...]:
        """Return the names of the fields that differ, even if only by a typing error."""
        levels = dict(zip(_WEIGHTS, self.levels, strict=True))
        if _find_conflicting_numbers(*self.forms):  # This applies even if a number of another type is equal.
            levels["identity number"] = "other"
        fields = [name for name, level in levels.items() if level and level not in _AGREEING_LEVELS]
        home_fields = [name for name, (value, other) in self._pair_home_fields() if value != other]
        return *fields, *home_fields

    @property
    def resembles(self) -> tuple[str, ...]:
        """Return which of the names and the birth date differ, but are close enough to suggest one person."""
        last, first, birth, *_ = self.levels
        levels = {"last name": last, "first name": first, "birth date": birth}
        excluded = ("equal", "middle", "generation", "other", "")
        return tuple(name for name, level in levels.items() if level not in excluded)

    def _pair_home_fields(self) -> list[tuple[str, tuple[str, str]]]:
        """Return the address and phone fields that both variants have, each with its two values."""
        form, other = self.forms
        fields = {
            "street": (form.street, other.street),
            "ZIP code": (form.zip, other.zip),
            "phone": (form.phone, other.phone),
        }
        return [(name, values) for name, values in fields.items() if all(values)]


def compare(form: NameVariant, other: NameVariant, counts: ValueFrequencies) -> ComparisonResult:
    """Return how well two name variants match. Their order does not matter."""
    # This runs for hundreds of candidates in each search, so missing values are handled here without a call.
    last, first, name_bits = _compare_names(form, other, counts)
    birth = compare_birth_dates(form.born_on, other.born_on)
    sex = ""
    if form.sex in _SEXES and other.sex in _SEXES:
        sex = "equal" if form.sex == other.sex else "other"
    middle = compare_middle_names(form.middle, other.middle) if form.middle and other.middle else ""
    suffix = "" if form.generation == other.generation else _compare_unequal_suffixes(form, other)
    number = _compare_numbers(form, other) if form.numbers and other.numbers else ""
    levels = (last, first, birth, sex, middle, suffix, number)

    home_bits = _score_home(form, other, counts)
    stranger_weight, relative_weight = _sum_weights(levels)
    prior = -log2(counts.patients) if counts.patients > _PRIOR_PATIENTS else _STRANGER_PRIOR_BITS
    stranger = prior + name_bits + home_bits + stranger_weight
    relative = _RELATIVE_PRIOR_BITS + relative_weight
    return ComparisonResult(stranger, relative, levels, home_bits, (form, other))


@cache
def _sum_weights(levels: tuple[str, ...]) -> tuple[int, int]:
    """Return the total fixed weight of these levels, against a stranger and against a relative."""
    weights = [by_level[level] for by_level, level in zip(_WEIGHTS.values(), levels, strict=True)]
    return sum(stranger for stranger, _ in weights), sum(relative for _, relative in weights)


def compare_patients(
    forms: Iterable[NameVariant], others: Collection[NameVariant], counts: ValueFrequencies
) -> ComparisonResult:
    """Compare two patients, and return the result of their best pair of name variants.

    Under one patient key, a pair that contradicts each other outweighs all other pairs, unless that pair is "same".
    """
    verdicts = [compare(form, other, counts) for form in forms for other in others]
    contradicted = []
    for verdict in verdicts:
        form, other = verdict.forms
        if form.key == other.key and verdict.is_contradicted and verdict.likeness != "same":
            contradicted.append(verdict)
    return max(contradicted or verdicts, key=lambda verdict: (verdict.rank, verdict.forms))


def may_reach(verdict: ComparisonResult, likeness: Literal["weak", "probable"]) -> bool:
    """Return whether a search index entry could reach this likeness once its records add a street and a middle name.

    Phone and identity numbers need no allowance, because blocking keys (hashes of such a number with the birth date) find the
    people who share one. That does not work across different birth dates, so in that case equal names are enough.
    """
    last, first, birth, *_ = verdict.levels
    if last == first == "equal" and birth != "equal":
        return True
    stranger_gain = _STRANGER_GAIN_IN_SAME_ZIP if verdict.home_bits > 0 else _STRANGER_GAIN_ELSEWHERE
    best_stranger = verdict.stranger + stranger_gain
    best_relative = verdict.relative + _RELATIVE_GAIN
    if likeness == "weak":
        return best_stranger >= 0 and (birth == "equal" or best_relative >= _WEAK_RELATIVE_BITS)
    return best_stranger >= PROBABLE_BITS and best_relative >= PROBABLE_BITS


def drop_clear_strangers(form: NameVariant, others: Iterable[NameVariant]) -> Iterator[NameVariant]:
    """Leave out the search index entries that have another ZIP code, a different last name, and no name close to ``form``'s.

    Such an entry cannot reach "probable" (see ``may_reach``). Most people who merely share a birth date are like that, and
    this check is much faster than comparing them.
    """
    last = prepare_name(form.last)
    features = last.features | prepare_name(form.first).features
    for other in others:
        other_last = prepare_name(other.last)
        other_first = prepare_name(other.first)
        may_be_close = not (features.isdisjoint(other_last.features) and features.isdisjoint(other_first.features))
        if may_be_close or other.zip == form.zip or compare_name(last, other_last) != "other":
            yield other


def _compare_names(form: NameVariant, other: NameVariant, counts: ValueFrequencies) -> tuple[str, str, float]:
    """Return the level of the last names, the level of the first names, and the weight of their rarity.

    One record may have its first and last name swapped. The names are therefore also compared crosswise if they are exactly
    swapped, or if neither pair is close as written. This stays one function because it runs for every candidate.
    """
    if form.last > other.last:  # Either record may be the swapped one, and the argument order must not decide which.
        form, other = other, form
    # A prepared name has its joined ``text`` and its ``features``, such as its words. Two names that share no feature cannot
    # be close.
    last = prepare_name(form.last)
    first = prepare_name(form.first)
    other_last = prepare_name(other.last)
    other_first = prepare_name(other.first)
    last_level = compare_name(last, other_last)
    first_level = compare_first_name(first, other_first)
    bits = 0.0

    may_be_swapped = not (
        last.features.isdisjoint(other_first.features) and first.features.isdisjoint(other_last.features)
    )
    if may_be_swapped:
        is_exact_swap = last.text == other_first.text and first.text == other_last.text and last.text != first.text
        is_neither_close = last_level not in _CLOSE_LEVELS and first_level not in _CLOSE_LEVELS
        if is_exact_swap or is_neither_close:
            if compare_first_name(last, other_first) == "nickname":  # Then these two are the real first names.
                last, other_last = other_last, last
                first, other_first = other_first, first
            crosswise_levels = compare_name(last, other_first), compare_first_name(first, other_last)
            if not _CLOSE_LEVELS.isdisjoint(crosswise_levels):
                last_level, first_level = crosswise_levels
                other_last, other_first = other_first, other_last
                bits = _SWAPPED_NAMES_BITS

    if last_level in _CLOSE_LEVELS:
        bits += counts.bits_of_name("last", last.text, other_last.text)
    if first_level in _CLOSE_LEVELS:
        bits += counts.bits_of_name("first", first.text, other_first.text)
    elif first_level == "other" and (form.first[0] in other.middle or other.first[0] in form.middle):
        first_level = "middle"
    return last_level, first_level, bits


def _compare_unequal_suffixes(form: NameVariant, other: NameVariant) -> str:
    if form.generation and other.generation:
        return "other"
    return "" if form.born_on == other.born_on else "one"


def _compare_numbers(form: NameVariant, other: NameVariant) -> str:
    for kind, issuer, text in form.numbers:
        for other_kind, other_issuer, other_text in other.numbers:
            # Many records lack the issuer. A child's record may have the number of a parent.
            if text == other_text and kind == other_kind and (issuer == other_issuer or not issuer or not other_issuer):
                return "child" if form.is_child or other.is_child else "equal"
    conflicts = _find_conflicting_numbers(form, other)
    if not conflicts:
        return ""
    return "slip" if any(starmap(differ_by_typo, conflicts)) else "other"


def _find_conflicting_numbers(form: NameVariant, other: NameVariant) -> list[tuple[str, str]]:
    """Return the pairs of identity numbers that have the same type and issuer, and that each occur in only one variant."""
    conflicts = []
    for number in form.numbers:
        if number in other.numbers:
            continue
        kind, issuer, text = number
        for other_number in other.numbers:
            other_kind, other_issuer, other_text = other_number
            if kind == other_kind and issuer == other_issuer and other_number not in form.numbers:
                conflicts.append((text, other_text))
    return conflicts


def _score_home(form: NameVariant, other: NameVariant, counts: ValueFrequencies) -> float:
    """Return the weight of the strongest agreement among street, ZIP code and phone number."""
    is_same_zip = form.zip and form.zip == other.zip
    is_same_street = form.street and form.street == other.street
    address_bits = counts.bits_of_home("street", f"{form.street} {form.zip}") if is_same_zip and is_same_street else 0
    if form.phone and form.phone == other.phone:
        return max(address_bits, counts.bits_of_home("phone", form.phone))
    if address_bits:
        return address_bits
    if is_same_zip and form.street and other.street and _is_next_door(form.street, other.street):
        return _NEXT_DOOR_BITS
    return _score_different_homes(form, other)


def _score_different_homes(form: NameVariant, other: NameVariant) -> float:
    bits = 0
    if form.street and form.street == other.street:
        bits = _STREET_ONLY_BITS
    elif form.zip and form.zip == other.zip:
        bits = _ZIP_ONLY_BITS
    elif form.zip and other.zip:
        bits = _OTHER_ZIP_BITS
    if form.phone and other.phone:
        bits += _OTHER_PHONE_BITS
    return bits


def _is_next_door(street: str, other: str) -> bool:
    """Return whether two addresses differ only in the house number, or by one typing error."""
    _, _, street_name = street.partition(" ")
    _, _, other_street_name = other.partition(" ")
    return street_name == other_street_name or differ_by_typo(street, other)
