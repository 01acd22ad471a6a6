"""Measure missed reviews, reminders, repeated alerts and the follow-up on pharmacies in a simulated year."""

import argparse
import tempfile
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from random import Random

from bench.checkouts import find_python
from bench.drugs import load
from bench.warnings.arguments import check_arguments, make_parser
from bench.warnings.notifications.alerts import compare_alerts, measure_alerts, write_alert_year
from bench.warnings.notifications.follow_ups import measure_follow_ups
from bench.warnings.notifications.identifiers import measure_mixed_year, write_mixed_year
from bench.warnings.notifications.measures import Measure, print_measures
from bench.warnings.notifications.pharmacy_measures import measure_emails, measure_pharmacies, observe
from bench.warnings.notifications.prescriber_measures import (
    compare_with_baseline,
    measure_missed_reviews,
    measure_misspellings,
    measure_reminders,
)
from bench.warnings.notifications.prescribers import write_prescriber_year
from bench.warnings.notifications.script import Version
from bench.warnings.notifications.seasons import plan_seasons, write_season, write_year_without_zero_reports
from bench.warnings.people import Census
from bench.warnings.products import DIRECTORY, packages_in
from tests.helpers.postgres import postgres_server

_CLINICAL_PARTS = ("prescribers", "identifiers", "alerts")
_PARTS = (*_CLINICAL_PARTS, "pharmacies", "follow-ups")


def main() -> None:
    arguments = _parse_arguments()
    parts = arguments.only or _PARTS
    if any(part in parts for part in _CLINICAL_PARTS):
        _run_clinical_parts(parts, arguments)
    if "pharmacies" in parts or "follow-ups" in parts:
        with ExitStack() as stack:
            postgres_url = stack.enter_context(postgres_server(print)).url if arguments.postgres else ""
            version = Version(arguments.other.resolve(), postgres_url=postgres_url)
            if "pharmacies" in parts:
                print_measures(_run_pharmacies(version, arguments))
            if "follow-ups" in parts:
                print_measures(measure_follow_ups(version, Random(arguments.seed)))


def _run_clinical_parts(parts: Sequence[str], arguments: argparse.Namespace) -> None:
    with tempfile.TemporaryDirectory(prefix="pmp-bench-") as folder:
        version = _prepare_version(arguments.other, Path(folder, "measured.db"), arguments.drugs)
        baseline = None
        if arguments.baseline:
            baseline = _prepare_version(arguments.baseline, Path(folder, "baseline.db"), arguments.drugs)
        if "prescribers" in parts:
            print_measures(_run_prescribers(version, baseline, arguments))
        if "identifiers" in parts:
            print_measures(_run_identifiers(version, arguments))
        if "alerts" in parts:
            print_measures(_run_alerts(version, baseline, arguments))


def _parse_arguments() -> argparse.Namespace:
    parser = make_parser("python -m bench.warnings.notifications", __doc__, oldest_version="0.16.0")
    parser.add_argument("--postgres", action="store_true", help="run the pharmacies' two parts on PostgreSQL")
    parser.add_argument("--baseline", type=Path, help="compare the alerts and the missed reviews with this version")
    parser.add_argument("--only", choices=_PARTS, action="append", help="run only this part; may be repeated")
    arguments = parser.parse_args()
    if {*(arguments.only or _PARTS)} <= {"pharmacies", "follow-ups"}:  # These parts need neither drugs nor names.
        find_python(arguments.other)
    else:
        check_arguments(parser, arguments)
    if arguments.baseline:
        find_python(arguments.baseline)
    return arguments


def _prepare_version(code: Path, database: Path, drugs: Path) -> Version:
    load(code.resolve(), database, drugs.resolve() / DIRECTORY)
    return Version(code.resolve(), database)


def _run_prescribers(version: Version, baseline: Version | None, arguments: argparse.Namespace) -> list[Measure]:
    census = Census(arguments.names, Random(arguments.seed))
    script, practices = write_prescriber_year(census, packages_in(arguments.drugs))
    with (
        ThreadPoolExecutor() as pool
    ):  # Both versions run under the same load, so that their CPU times can be compared.
        baseline_run = pool.submit(baseline.play, script) if baseline else None
        transcript = version.play(script)
    measures = [*measure_missed_reviews(practices, transcript), measure_misspellings(practices, transcript)]
    if baseline_run:
        measures += compare_with_baseline(practices, transcript, baseline_run.result())
    return measures + measure_reminders(practices, transcript)


def _run_identifiers(version: Version, arguments: argparse.Namespace) -> list[Measure]:
    year = write_mixed_year(Census(arguments.names, Random(arguments.seed)), packages_in(arguments.drugs))
    return measure_mixed_year(year, version.play(year.script))


def _run_alerts(version: Version, baseline: Version | None, arguments: argparse.Namespace) -> list[Measure]:
    census = Census(arguments.names, Random(arguments.seed))
    script, stories = write_alert_year(census, packages_in(arguments.drugs))
    transcript = version.play(script)
    measures = measure_alerts(stories, transcript)
    if baseline:
        measures.append(compare_alerts(stories, transcript, baseline.play(script)))
    return measures


def _run_pharmacies(version: Version, arguments: argparse.Namespace) -> list[Measure]:
    chance = Random(arguments.seed)
    observed = []
    for cases in plan_seasons(chance):
        transcript = version.play(write_season([case.pharmacy for case in cases]))
        observed += [(case, observe(case.pharmacy, transcript)) for case in cases]
    print(f"\n{len(observed)} dispensers")
    script, small_pharmacies = write_year_without_zero_reports(chance)
    return [*measure_pharmacies(observed), *measure_emails(small_pharmacies, version.play(script))]


if __name__ == "__main__":
    main()
