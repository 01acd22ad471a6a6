"""Find persons who may be one, from what is new: written forms, and prescriptions under two persons (rules 117, 118).

Each new written form is compared with the few that an index finds, never with all. Only the projection calls this, when it has no
other work. It first reads, and writes the result afterwards, so that nobody waits.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass, field
from datetime import date, datetime
from functools import partial
from typing import Final

from handlers.patients import model
from handlers.patients.blocking_keys import Form, Noticed, notice_in
from handlers.patients.keys import Person, patient_key, short_zip
from handlers.patients.model import Counts, Verdict, best_of, compare, may_reach
from handlers.patients.name_variants import form_of_identity
from handlers.patients.names import sound_of, sounds_of
from handlers.patients.namesakes import differing_in
from handlers.patients.search import persons_of
from handlers.patients.value_frequencies import read_counts
from store.contract import Transaction
from store.history import fills
from store.patients import blocking_keys, identities, proposals, value_counts
from store.patients.identities import Identity
from store.reviews import projection_progress, spans, treatments
from store.reviews.spans import Position, Span

_FORMS_MAX: Final = 20
"""So many new written forms are compared at once. With 20 million persons, each has about 700 candidates of 10 microseconds."""
_PAIRS_MAX: Final = 50
"""After so many similar pairs, the other written forms wait."""
_PROPOSALS_MAX: Final = 25
"""So many are written in one transaction. Each takes up to 2 ms, and others wait meanwhile."""
_RECORDS_MAX: Final = 1000
_VALUES_MAX: Final = 500
"""So many values are counted in one transaction. That takes about as long as the proposals of one."""
_FILLS_MAX: Final = 5000
"""So many records of one key are compared."""
_EVIDENCE: Final = frozenset({"last name", "first name", "birth date", "identity number", "street", "ZIP code"})
"""The facts that stored evidence names. Another word would be new evidence, and bring declined proposals back (rule 118)."""
_UNKNOWN_SOUND: Final = "-"

Pair = tuple[Form, Form]


@dataclass(frozen=True, slots=True)
class Comparison:
    """The result of a search: the compared written forms with the sound of the last name, and the evidence for each pair."""

    sounds: Mapping[Identity, str]
    upto: int
    found: Mapping[tuple[str, str], Set[str]]
    is_any_new: bool
    noticed: Noticed = field(default_factory=Noticed)
    end: Position | None = None
    """Where the search goes on. Without it, that is the message after ``upto``."""
    bits: Mapping[tuple[str, str], int] = field(default_factory=dict)
    """The bits of those pairs that the model has proposed."""


async def compare_new(tx: Transaction) -> Comparison:
    """Compare some new written forms with similar ones, and look for prescriptions under two persons."""
    new = await identities.not_compared(tx, most=_FORMS_MAX)
    sounds = {one: sound_of(one.last_name) or _UNKNOWN_SOUND for one in new}
    counts, likely = Counts(), set[Pair]()
    await read_counts(tx, map(form_of_identity, new), counts)
    compared: dict[Identity, str] = {}
    for one in new:
        if len(likely) >= _PAIRS_MAX:
            break
        likely |= {(_form(one), _form(other)) for other in await _similar(tx, one, sounds, counts)}
        compared[one] = sounds[one]
    start, read = await spans.position(tx, "proposals"), (await projection_progress.progress(tx)).passed_seq
    span = await spans.next_span(tx, start, upto=read, limit=_RECORDS_MAX)
    has_records = span.end != start
    shared = await _prescriptions(tx, span) if has_records else {}
    noticed = await notice_in(tx, span) if has_records else Noticed()
    likely |= noticed.pairs
    verdicts = await _probable(tx, likely | noticed.earlier_pairs, counts)
    person_of = await persons_of(tx, {form for pair in (*shared, *verdicts) for form in pair})
    found: dict[tuple[str, str], set[str]] = defaultdict(set)
    bits: dict[tuple[str, str], int] = {}
    for pair, facts in shared.items():
        found[person_of[pair[0]], person_of[pair[1]]] |= facts
    for pair, verdict in verdicts.items():
        ids = person_of[pair[0]], person_of[pair[1]]
        if ids[0] != ids[1] and (pair in likely or not await proposals.about(tx, *ids)):
            found[ids] |= _evidence(verdict)
            bits[ids] = max(bits.get(ids, 0), int(verdict.bits))
    return Comparison(compared, span.upto, found, bool(new) or has_records, noticed, span.end, bits)


def writes_of(result: Comparison, *, now: datetime) -> Iterator[Callable[[Transaction], Awaitable[None]]]:
    """Yield the transactions that store a result. Only the last moves the search on; repeating the others changes nothing."""
    found = [*sorted(result.found.items()), *(((key, ""), facts) for key, facts in result.noticed.namesakes)]
    for start in range(0, len(found), _PROPOSALS_MAX):
        yield partial(_propose, found=found[start : start + _PROPOSALS_MAX], bits=result.bits, now=now)
    uncounted = sorted(result.noticed.uncounted.items())
    for start in range(0, len(uncounted), _VALUES_MAX):
        yield partial(value_counts.add, uncounted=dict(uncounted[start : start + _VALUES_MAX]))
    yield partial(_note_compared, result=result)


async def _propose(
    tx: Transaction,
    found: Iterable[tuple[tuple[str, str], Set[str]]],
    bits: Mapping[tuple[str, str], int],
    now: datetime,
) -> None:
    for ids, facts in found:
        await proposals.propose(tx, *ids, facts, now=now, bits=bits.get(ids))
        if ids in bits:  # their records may now count together for alerts (rule 29)
            await treatments.mark(tx, ids)


async def _note_compared(tx: Transaction, result: Comparison) -> None:
    await blocking_keys.add(tx, result.noticed.clues)
    await identities.note_compared(tx, result.sounds)
    await spans.move_to(tx, "proposals", result.end or Position(result.upto + 1))


async def _similar(tx: Transaction, one: Identity, sounds: Mapping[Identity, str], counts: Counts) -> list[Identity]:
    """Return the written forms whose records may show that they are the same person.

    ``sounds`` has the forms that are compared now. The index of last names does not have them yet.
    """
    heard = sounds_of(one.last_name, one.first_name)
    near = {
        *await identities.candidates(tx, born_on=one.born_on, sounds=heard, zip_code=one.zip, is_animal=False),
        *await identities.same_home(tx, last_sound=sounds[one], zip_code=one.zip),
        *(other for other, sound in sounds.items() if (sound, other.zip) == (sounds[one], one.zip)),
    }
    form = form_of_identity(one)
    others = (other for other in near if other.patient_key != one.patient_key)
    return [other for other in others if may_reach(compare(form, form_of_identity(other), counts), "probable")]


def _form(one: Identity) -> Form:
    return one.patient_key, one.zip


async def _probable(tx: Transaction, pairs: Collection[Pair], counts: Counts) -> Mapping[Pair, Verdict]:
    """Return the pairs that are probably one person, judged by their records."""
    written: dict[Form, set[model.Form]] = defaultdict(set)
    for key in sorted({key for pair in pairs for key, _ in pair}):
        for entry in differing_in(await fills.of_keys(tx, [key], from_on=date.min, to_on=date.max, most=_FILLS_MAX)):
            if entry.traits.animal is None:
                written[entry.key, entry.zip].add(entry.form)
    await read_counts(tx, (form for forms in written.values() for form in forms), counts)
    with_records = (pair for pair in sorted(pairs) if pair[0] in written and pair[1] in written)
    verdicts = {pair: best_of(written[pair[0]], written[pair[1]], counts) for pair in with_records}
    return {pair: verdict for pair, verdict in verdicts.items() if verdict.is_probable}


def _evidence(verdict: Verdict) -> set[str]:
    same = {f"same {fact}" for fact in verdict.agrees if fact in _EVIDENCE}
    return same | {f"similar {fact}" for fact in verdict.resembles}


async def _prescriptions(tx: Transaction, span: Span) -> Mapping[Pair, set[str]]:
    """Return the persons under whom one prescription stands: same pharmacy, prescription number and date written."""
    found: dict[Pair, set[str]] = defaultdict(set)
    for row in await proposals.shared_prescriptions_in(tx, span):
        dispenser, number, *facts = row
        one, other = _form_of(facts[:5]), _form_of(facts[5:])
        if one[0] != other[0]:
            found[one, other].add(f"one prescription: {number} of pharmacy {dispenser}")
    return found


def _form_of(facts: Sequence[str]) -> Form:
    person = Person(*facts)
    return patient_key(person), short_zip(person.zip)
