"""Apply an operator's action, such as a replay, to rows that are chosen by number or by filters."""

import os
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING, NamedTuple

from frontends.cli.app import EXIT_FAILURE, EXIT_OK, load_site_settings, store_to_change
from frontends.cli.output import print_json, print_line, progress_bar
from frontends.command_support.errors import WrongUse
from frontends.command_support.terminal import print_stderr
from messages.errors import PmpError
from messages.values.operators import build_app_id
from store.contract import Store
from workers.factory import build_operator, build_programme, now
from workers.operator_tools.operator_actions import DISCARD, Action, Decision, ExtraArguments
from workers.settings import Settings

if TYPE_CHECKING:
    from workers.operator_tools.discards import Audience


@dataclass(frozen=True, slots=True, kw_only=True)
class Selection:
    """The rows that an operator has chosen, either by number or with ``--all-matching``."""

    numbers: Sequence[int] = ()
    find_matching: Callable[[Store], Awaitable[Sequence[int]]] | None = None
    """Returns the numbers of all rows that match the filters. None without ``--all-matching``."""
    has_filters: bool = False

    def check(self) -> None:
        """Raise ``WrongUse`` unless the rows are chosen in exactly one of the two ways."""
        is_all_matching = self.find_matching is not None
        if bool(self.numbers) == is_all_matching:
            raise WrongUse("Specify either numbers or --all-matching.")
        if self.numbers and self.has_filters:
            raise WrongUse("Filters can only be used with --all-matching, not with numbers.")


@dataclass(frozen=True, slots=True, kw_only=True)
class BulkOptions:
    """The options that all these commands share."""

    reason: str
    dry_run: bool
    json: bool


class BulkResult(NamedTuple):
    """The numbers of the rows that an action has changed, and of those whose state did not allow it."""

    changed: Sequence[int]
    skipped: Sequence[int]

    @property
    def exit_code(self) -> int:
        """Return a failure if any row was skipped."""
        return EXIT_FAILURE if self.skipped else EXIT_OK


class _SelectedRows(NamedTuple):
    store: Store
    numbers: Sequence[int]
    decision: Decision

    def build_result(self, changed: Sequence[int]) -> BulkResult:
        changed_set = set(changed)
        return BulkResult(changed, skipped=[number for number in self.numbers if number not in changed_set])


def build_decision(settings: Settings, reason: str) -> Decision:
    """Return the operator's decision with its reason.

    Raises:
        WrongUse: the reason is empty.
    """
    if not reason.strip():
        raise WrongUse("--why cannot be empty. Enter the reason for this action, which will be recorded.")
    return Decision(build_operator(settings), reason, now)


def build_operator_app_id(settings: Settings) -> str:
    """Return the AMQP ``app_id`` for a command that acts under a user's name. It tells the workers who ran the command."""
    return build_app_id(settings.operator, f"uid:{os.getuid()}")


async def apply_to_rows(
    action: Action, selection: Selection, options: BulkOptions, extra: ExtraArguments = lambda _: {}
) -> BulkResult:
    """Apply an action to the selected rows, and print the result. ``extra`` gives each row's additional arguments.

    Raises:
        WrongUse: The options conflict, or there is no reason.
    """
    async with _open_rows(selection, options) as rows:
        if options.dry_run:
            changed = await action.find_eligible(rows.store, rows.numbers)
        else:
            outcomes = action.perform(rows.store, rows.numbers, rows.decision, extra)
            changed = await _collect_changed(action, outcomes, total=len(rows.numbers), quiet=options.json)
    result = rows.build_result(changed)
    _print_result(action, result, options)
    return result


async def discard_dead_letters(selection: Selection, options: BulkOptions) -> BulkResult:
    """Discard the selected dead letters, and print the result and who is told.

    Raises:
        WrongUse: The options conflict, or there is no reason.
    """
    from workers.operator_tools.discards import Discarder  # noqa: PLC0415 - it loads the handlers

    async with _open_rows(selection, options) as rows:
        # Only a real attempt shows who would be told, so a dry run makes one too, and rolls it back.
        discarder = Discarder(rows.store, build_programme(load_site_settings()), is_dry_run=options.dry_run)
        outcomes = discarder.perform(rows.numbers, rows.decision)
        changed = await _collect_changed(DISCARD, outcomes, total=len(rows.numbers), quiet=options.json)
    result = rows.build_result(changed)
    _print_result(DISCARD, result, options, discarder.audience)
    return result


@asynccontextmanager
async def _open_rows(selection: Selection, options: BulkOptions) -> AsyncIterator[_SelectedRows]:
    selection.check()
    settings = load_site_settings()
    decision = build_decision(settings, options.reason)
    async with store_to_change(settings, dry_run=options.dry_run) as store:
        numbers = await selection.find_matching(store) if selection.find_matching else selection.numbers
        yield _SelectedRows(store, numbers, decision)


async def _collect_changed(
    action: Action, outcomes: AsyncIterator[tuple[int, bool]], *, total: int, quiet: bool
) -> list[int]:
    """Run an action to its end and return the changed rows. If it fails, tell the operator how far it got."""
    changed = []
    with progress_bar(action.name.capitalize(), total, quiet=quiet) as bar:
        try:
            async for number, was_changed in outcomes:
                if was_changed:
                    changed.append(number)
                bar.advance()
        except PmpError:
            print_stderr(
                f"{len(changed)} of {total} were {action.participle} before this error. "
                "Run the command again to process the rest."
            )
            raise
    return changed


def _print_result(action: Action, result: BulkResult, options: BulkOptions, audience: Audience | None = None) -> None:
    if options.json:
        summary = {"act": action.name, "dry_run": options.dry_run, "numbers": result.changed}
        print_json({**summary, action.skipped_key: result.skipped, **(audience.as_json() if audience else {})})
        return
    if options.dry_run:
        print_line(f"Would be {action.participle}: {len(result.changed)}. Nothing was changed.")
    else:
        print_line(f"{action.participle.capitalize()}: {len(result.changed)}.")
    if result.skipped:
        numbers = ", ".join(map(str, result.skipped))
        print_line(f"Not {action.participle}: {numbers}. The state must be {' or '.join(sorted(action.states))}.")
    if audience and result.changed:
        print_line(audience.describe())
