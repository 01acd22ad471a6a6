"""Measure false and missing warnings in a made-up year: ``python -m bench.warnings --drugs FOLDER --names FOLDER``."""

import argparse
import json
import os
import subprocess
import tempfile
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from random import Random
from typing import Any

from bench.checkouts import find_python
from bench.drugs import load
from bench.warnings import at_risk, ordinary
from bench.warnings.arguments import check_arguments, make_parser
from bench.warnings.population import population
from bench.warnings.products import BULK_INGREDIENTS, DIRECTORY, packages_in
from bench.warnings.story import CLINIC, Story, day, dispenser
from bench.warnings.verdicts import Verdict, forms_of, verdict


def main() -> None:
    given = _arguments()
    patients, others = population(given.patients, given.seed, given.names, packages_in(given.drugs))
    records = sum(len(story.sent) for story in patients + others)
    print(
        f"{len(patients):,} patients, {len(others):,} other people, {records:,} records, seed {given.seed}", flush=True
    )
    chance = Random(given.seed)
    for story in patients + others:
        for _, record in story.sent:
            if chance.random() < given.uncorrected:
                record["payment_type"] = "77"  # It is rejected, and never corrected.
    seen = _play(given.other.resolve(), given.drugs.resolve(), _year(patients, others))
    rules, verdicts, cases = defaultdict(set), [], []
    for prescriber, rule in seen["alerts"]:
        rules[prescriber].add(rule)
    for story, answers in zip(patients, seen["answers"], strict=True):
        alerts = set().union(*(rules[prescriber] for prescriber in story.prescribers))
        found = verdict(story, answers, alerts, is_split=story.kind == at_risk.several_spellings.__name__)
        verdicts.append(found)
        if found.page or found.email:
            case = {"kind": story.kind, "variant": story.variant, "page": found.page, "email": found.email}
            cases.append(case | {"records": [record for _, record in story.sent], "answers": answers})
    _print_figures(verdicts)
    _print_awaited(seen["answers"])
    _print_kinds(verdicts)
    if given.cases:
        given.cases.write_text("".join(f"{json.dumps(case)}\n" for case in cases))


def _arguments() -> argparse.Namespace:
    parser = make_parser("python -m bench.warnings", __doc__, oldest_version="0.16.0")
    parser.add_argument("--patients", type=int, default=2000)
    parser.add_argument("--uncorrected", type=float, default=0, help="the share of records that are rejected for good")
    parser.add_argument("--cases", type=Path, help="write each wrong case to this file, as a line of JSON")
    given = parser.parse_args()
    check_arguments(parser, given)
    if given.patients < 1:
        parser.error("--patients must be 1 or more.")
    return given


def _year(patients: Sequence[Story], others: Sequence[Story]) -> dict[str, Any]:
    """Return all that the product gets to know."""
    records = defaultdict(list)
    for story in (*patients, *others):
        for on, record in story.sent:
            records[day(on)].append(record)
    registration = {"dispenser_kind": "pharmacy", "submitters": ["portal"], "contact_email": "pharmacy@example.org"}
    dispensers = [dispenser(no) | registration for no in range(CLINIC + 1)]
    dispensers[CLINIC]["facility"] = "treatment_programme"
    searches = [forms_of(story) for story in patients]
    return {"today": day(0), "dispensers": dispensers, "records": records, "searches": searches}


def _play(code: Path, drugs: Path, year: dict[str, Any]) -> dict[str, Any]:
    with tempfile.TemporaryDirectory(prefix="pmp-bench-") as name:
        store, given, seen = (Path(name, file) for file in ("pmp.db", "year.json", "seen.json"))
        load(code, store, drugs / DIRECTORY, drugs / BULK_INGREDIENTS)
        given.write_text(json.dumps(year))
        environment = os.environ | {"PMP_STORE": str(store), "PYTHONPATH": str(code)}
        command = [find_python(code), "-P", Path(__file__).with_name("play.py").resolve(), given, seen]
        subprocess.run(command, env=environment, cwd=name, check=True)
        return json.loads(seen.read_text())


def _print_figures(verdicts: Sequence[Verdict]) -> None:
    def of(kinds: Iterable[Callable[[Story], None]]) -> list[Verdict]:
        names = {tell.__name__ for tell in kinds}
        return [found for found in verdicts if found.story.kind in names]

    def is_warned(found: Verdict) -> bool:
        return not found.page and not found.email

    usual, openly, gaming, split = map(of, (ordinary.KINDS, at_risk.OPENLY, at_risk.GAMING, at_risk.SPLIT))
    figures = (
        ('ordinary: a false warning, caution or "cannot tell"', usual, lambda found: found.page),
        ('  besides: a true caution with "cannot tell"', usual, lambda found: found.is_doubted),
        ("  besides: a true caution alone", usual, lambda found: found.is_cautioned and not found.is_doubted),
        ("ordinary: an emailed alert", usual, lambda found: found.email),
        ("at risk, one spelling: warned on the page and by email", openly + gaming, is_warned),
        ("  those who game no rule", openly, is_warned),
        ("  those who game a rule", gaming, is_warned),
        ('  warned or "cannot tell" on the page', openly + gaming, lambda found: not found.page or found.is_cautioned),
        ("at risk, several spellings: warned or named on the page", split, lambda found: not found.page),
        ("at risk, several spellings: warned by email", split, lambda found: not found.email),
    )
    print()
    for title, group, counts in figures:
        number = sum(bool(counts(found)) for found in group)
        print(f"{title:58}{number:6,} of {len(group):5,}{number / max(len(group), 1):8.1%}")


def _print_awaited(answers: Sequence[list[dict[str, Any]]]) -> None:
    warned = [answer.get("report", {}) for *_, answer in answers if "records_rejected" in json.dumps(answer)]
    figures = {
        "all: a caution about a record that awaits correction": len(warned),
        "  with an incomplete result": sum(
            not all(one["is_complete"] for one in report.get("assessments", ())) for report in warned
        ),
        "  with an incomplete dose for today": sum(
            report.get("summary", {}).get("mme_is_complete") is False for report in warned
        ),
    }
    for title, number in figures.items():
        print(f"{title:58}{number:6,} of {len(answers):5,}")


def _print_kinds(verdicts: Sequence[Verdict]) -> None:
    groups = defaultdict(list)
    for found in verdicts:
        groups[found.story.kind, found.story.variant].append(found)
    kinds = list(dict.fromkeys(kind for kind, _ in groups))
    print(f"\n{'false, or missing for those at risk':58}patients  page  email  on the page")
    for kind, variant in sorted(groups, key=lambda key: (kinds.index(key[0]), key[1])):
        group, title = groups[kind, variant], kind.replace("_", " ") + (f": {variant}" if variant else "")
        page, email = sum(bool(found.page) for found in group), sum(bool(found.email) for found in group)
        faults = Counter(fault for found in group for fault in found.page)
        causes = ", ".join(f"{number} {fault}" for fault, number in faults.most_common())
        print(f"{title:58}{len(group):8}{page:6}{email:8}  {causes}".rstrip())


if __name__ == "__main__":
    main()
