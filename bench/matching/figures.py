"""Choose the people of the matching benchmark, and count what became of them. bench/README.md has the method."""

import subprocess
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass, field
from functools import cache
from itertools import combinations, permutations
from pathlib import Path
from typing import NamedTuple

from bench.matching.model import comparison, count_absent
from bench.matching.people import STRANGER, Record, Seen, read, records_in, stranger, write
from bench.matching.site import key_of, new_site
from handlers.patients.candidates import LISTED_MAX
from handlers.patients.keys import use_secret
from handlers.patients.names import encode_sound

Pair = tuple[Record, Record]
_sound = cache(encode_sound)


class Figure(NamedTuple):
    """A row of the table, and the cases that count against it."""

    name: str
    value: str
    cases: Sequence[Sequence[Record]] = ()


def _share(name: str, cases: Sequence[Sequence[Record]], total: int, *, is_fault: bool = False) -> Figure:
    number = len(cases) if is_fault else total - len(cases)
    return Figure(name, f"{number / (total or 1):.2%} ({number:,} of {total:,})", cases)


def _grouped[T](records: Iterable[Record], by: Callable[[Record], T]) -> dict[T, list[Record]]:
    groups = defaultdict(list)
    for one in records:
        groups[by(one)].append(one)
    return groups


def _persons(records: Iterable[Record]) -> list[list[Record]]:
    return [*_grouped(records, lambda one: one.person).values()]


@dataclass
class Scene:
    """A sample of households among strangers, and all persons of the half who have two keys."""

    sample: Sequence[Record]
    split: Sequence[Pair]
    strangers: Sequence[Record]
    scale: float
    """How many times more persons than the sample has it takes to find so many with two keys."""
    people: Sequence[Record] = field(init=False)
    by_id: Mapping[str, Record] = field(init=False)

    def __post_init__(self) -> None:
        """Count a record once that is in both groups."""
        self.people = [*dict.fromkeys([*self.sample, *(one for pair in self.split for one in pair)])]
        self.by_id = {one.id: one for one in (*self.people, *self.strangers)}


def scene_of(folder: Path, half: str, persons: int, split: int) -> Scene:
    """Return the first households of a half. The file has them in a random order."""
    use_secret("")  # as the stores of the benchmark have it
    records = records_in(folder / f"{half}.csv")
    everybody = _persons(records)
    households = {own[0].household for own in everybody[:persons]}
    sample = [one for one in records if one.household in households]
    pairs = [(own[0], own[1]) for own in everybody if len({key_of(one) for one in own}) == 2]
    chosen = [pair for no, pair in enumerate(pairs) if no < split or pair[0].household in households]
    scale = len(records) / len(sample) * len(chosen) / len(pairs)
    return Scene(sample, chosen, [*_candidates(folder, sample)], scale)


def _candidates(folder: Path, sample: Sequence[Record]) -> Iterator[Record]:
    """Yield the strangers who can be taken for somebody in the sample."""
    days = {one.born_on for one in sample}
    by_sound = _grouped(sample, lambda one: _sound(one.last_name))
    for sound, crosswise in _grouped(sample, lambda one: _sound(one.first_name)).items():
        by_sound[sound] += [one._replace(last_name=one.first_name, first_name=one.last_name) for one in crosswise]
    for no, row in enumerate(read(folder / "strangers.csv")):
        if row[2] in days or any(_is_near(one, *row) for one in by_sound.get(_sound(row[0]), ())):
            yield stranger(no, *row)


def _is_near(one: Record, _last_name: str, first_name: str, born_on: str, _gender: str, zip_code: str) -> bool:
    """Tell whether a stranger whose last name sounds the same has two of first name, ZIP code, and year or day of birth."""
    is_same_zip, is_same_sound = one.zip == zip_code, _sound(one.first_name) == _sound(first_name)
    if is_same_zip == is_same_sound:
        return is_same_zip
    return one.born_on[:4] == born_on[:4] or one.born_on[5:] == born_on[5:]


def _about_people(
    scene: Scene, seen: Mapping[str, Seen], proposed: Set[frozenset[str]], alerted: Set[str] | None
) -> Iterator[Figure]:
    def others(one: Record, ids: Iterable[str]) -> list[Record]:
        return [scene.by_id[its] for its in sorted(ids) if scene.by_id[its].person != one.person]

    for name, part in (
        ("reports with a caution for another person", "cautioned"),
        ("reports that name one at all", "named"),
    ):
        cases = [[one, *found] for one in scene.sample if (found := others(one, getattr(seen[one.id], part)))]
        yield _share(name, cases, len(scene.sample), is_fault=True)
    both_ways = [way for pair in scene.split for way in permutations(pair)]
    for name, part in (("split persons named", "named"), ("named with a caution", "cautioned")):
        cases = [
            (one, its) for one, its in both_ways if its.id not in seen[one.id].joined | getattr(seen[one.id], part)
        ]
        yield _share(name, cases, len(both_ways))
    whole = [own for own in _persons(scene.sample) if len(own) == 2 and key_of(own[0]) == key_of(own[1])]
    if alerted is not None:
        apart = [pair for pair in scene.split if not all(one.id in alerted for one in pair)]
        yield _share("counted together for alerts", apart, len(scene.split))
        apart = [own for own in whole if not all(one.id in alerted for one in own)]
        yield _share("the same for persons under one key", apart, len(whole))
        alone = [own for own in _persons(scene.by_id.values()) if len(own) == 1 and own[0].id in alerted]
        yield Figure("persons with one record who cause an alert", str(len(alone)), alone)
    parted = [(one, its) for one, its in whole if its.id not in seen[one.id].joined]
    yield _share("one person under one key stays one", parted, len(whole))
    same = {
        frozenset((one, its)) for one in scene.sample for its in others(one, seen[one.id].joined | seen[one.id].same)
    }
    yield Figure('wrong pairs taken as "same"', str(len(same)), [sorted(pair) for pair in same])
    yield from _about_proposals(scene, proposed)


def _about_proposals(scene: Scene, proposed: Set[frozenset[str]]) -> Iterator[Figure]:
    """Yield precision and recall. Wrong proposals are known for the sample only, so they are scaled up."""
    missed = [pair for pair in scene.split if frozenset(map(key_of, pair)) not in proposed]
    by_key, sample = _grouped(scene.by_id.values(), key_of), set(scene.sample)
    wrong, weight = [], 0.0
    for ones, others in ([by_key[key] for key in sorted(pair)] for pair in proposed if len(pair) == 2):
        pair = ones[0], others[0]
        if {one.person for one in ones}.isdisjoint(one.person for one in others) and not sample.isdisjoint(pair):
            wrong.append(pair)
            weight += sum(one in sample for one in pair) / sum(one.household != STRANGER for one in pair)
    right = len(scene.split) - len(missed)
    precision = right / ((right + weight * scene.scale) or 1)
    yield Figure("proposals: precision", f"{precision:.3f} ({len(wrong)} wrong in the sample)", wrong)
    yield _share("proposals: recall", missed, len(scene.split))


async def people(scene: Scene, folder: Path) -> list[Figure]:
    """Store the scene, and ask for each record of the people."""
    async with new_site() as site:
        await count_absent(site.office.store, folder, scene.strangers)
        await site.add_bystanders(scene.strangers)
        await site.add(scene.people, has_alerts=True)
        proposed, alerted = await site.proposed(), await site.alerted()
        seen = {one.id: await site.report_of(one) for one in scene.people}
    choices = [[one] for one in scene.sample if seen[one.id].had_to_choose]
    return [
        *_about_people(scene, seen, proposed, alerted),
        _share("reports that needed a choice", choices, len(scene.sample), is_fault=True),
    ]


def splink(scene: Scene, folder: Path, python: Path) -> Iterator[Figure]:
    """Let Splink score the same scene. It has one threshold, so each pair above it is named, with a caution, and proposed."""
    with tempfile.TemporaryDirectory(prefix="pmp-bench-") as name:
        records, scores = Path(name, "records.csv"), Path(name, "scores.csv")
        write(records, scene.by_id.values())
        command = [python, "-m", "bench.matching.splink", folder.resolve(), records, scores]
        subprocess.run(command, check=True, cwd=Path(__file__).parents[2])
        scored = [(one, other, float(bits), guarded == "1") for one, other, bits, guarded in read(scores)]
    for title, least, is_guarded in (("Splink, 10 bits", 10, False), ("Splink guarded, 0 bits", 0, True)):
        found: dict[str, dict[str, float]] = defaultdict(dict)
        for one, other, bits, passes in scored:
            if bits >= least and (passes or not is_guarded):
                found[one][other] = found[other][one] = bits
        seen, proposed = {}, set()
        for record in scene.people:
            near, key = found[record.id], key_of(record)
            named, keys = frozenset(near), {its: key_of(scene.by_id[its]) for its in near}
            joined = frozenset(its for its in near if keys[its] == key)
            seen[record.id] = Seen(joined, named, named, frozenset(its for its in near if near[its] >= 10))
            proposed |= {frozenset((key, its)) for its in keys.values()}
        yield from (one._replace(name=f"{title}: {one.name}") for one in _about_people(scene, seen, proposed, None))


async def strangers(folder: Path) -> list[Figure]:
    """Store the close pairs among all strangers, and count those who are joined or proposed."""
    records = records_in(folder / "close-strangers.csv")
    async with new_site() as site:
        await count_absent(site.office.store, folder, records)
        await site.add(records)
        by_key, proposed = _grouped(records, key_of), await site.proposed()
        sharing = [pair for some in by_key.values() for pair in combinations(some, 2)]
        joined = [(one, other) for one, other in sharing if other.id in (await site.report_of(one)).joined]
    pairs = [[by_key[key][0] for key in sorted(pair)] for pair in proposed]
    pairs = [pair for pair in pairs if pair[0].born_on == pair[-1].born_on]
    return [
        Figure("among all strangers: joined", f"{len(joined)} (of {len(sharing)} under one key)", joined),
        Figure("among all strangers, two keys, one birth date: proposed", str(len(pairs)), pairs),
    ]


async def febrl(folder: Path, persons: int) -> list[Figure]:
    """Ask for each duplicate among the originals. Then store the duplicates too, and see which are proposed and named."""
    everybody = _persons(records_in(folder / "febrl.csv"))[:persons]
    by_id = {one.id: one for own in everybody for one in own}
    originals = {one.person: one for one in by_id.values() if one.id.endswith("-org")}
    duplicates = [one for one in by_id.values() if not one.id.endswith("-org")]
    questions, figures = [one for one in duplicates if one.person in originals], []
    async with new_site() as site:
        await site.add([*originals.values()])
        for name, has_zip in (("without", False), ("with", True)):
            lists = await site.listed(questions, has_zip=has_zip, most=LISTED_MAX)
            asked = [((one, originals[one.person]), ids) for one, ids in zip(questions, lists, strict=True)]
            missed = [pair for pair, ids in asked if pair[1].id not in ids]
            figures.append(_share(f"Febrl 3: listed, {name} ZIP code", missed, len(questions)))
        await site.add(duplicates)
        pairs = [pair for own in everybody for pair in combinations(own, 2)]
        proposed, beside = await site.proposed(), await site.beside({key_of(one) for one, _ in pairs})
    named = {frozenset((key, key_of(by_id[one]))) for key, ids in beside.items() for one in ids}
    by_key = _grouped(by_id.values(), key_of)
    for name, found in (("proposed", proposed), ("named", named)):
        missed = [pair for pair in pairs if len(keys := frozenset(map(key_of, pair))) == 2 and keys not in found]
        linked = ([by_key[key][0] for key in sorted(keys)] for keys in found)
        wrong = [pair for pair in linked if pair[0].person != pair[-1].person]
        figures.append(_share(f"Febrl 3: {name}", missed, len(pairs)))
        figures.append(Figure(f"Febrl 3: wrongly {name}", str(len(wrong)), wrong))
    return figures


def speed(folder: Path) -> Figure:
    """Time the comparison on strangers of one birth date, who are most of the candidates. The best round counts."""
    rows, (prepared, compare) = read(folder / "strangers.csv"), comparison()
    days = _grouped((stranger(no, *next(rows)) for no in range(2000)), lambda one: one.born_on)
    pairs = [pair for day in days.values() for pair in combinations(map(prepared, day), 2)]
    rounds = []
    for _ in range(3):
        began = time.process_time()
        for one, other in pairs:
            compare(one, other)
        rounds.append(time.process_time() - began)
    return Figure("µs CPU for a pair", f"{min(rounds) / len(pairs) * 1e6:.1f}")
