"""Apply an operator's action, such as a replay, to rows that are chosen by number or by filters."""

from __future__ import annotations

import os
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from typing import TYPE_CHECKING

from messages.errors import PmpError
from messages.values.operators import build_app_id
from store.contract import Store
from workers.cli.app import EXIT_FAILURE, EXIT_OK, load_site_settings, store_to_change
from workers.cli.output import ProgressBar, print_json, print_line, progress_bar
from workers.command_support.errors import WrongUse as WrongUse  # noqa: PLC0414 - the commands import it from here
from workers.command_support.terminal import print_notice
from workers.factory import build_operator, now
from workers.operator_tools.operator_actions import Action, Decision, ExtraArguments
from workers.settings import Settings

if TYPE_CHECKING:
    from workers.operator_tools.discards import Discarder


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


async def apply_operator_action(
    action: Action,
    numbers: Sequence[int],
    matching: Callable[[Store], Awaitable[Sequence[int]]] | None,
    *,
    words: tuple[str, str],
    has_filters: bool,
    reason: str,
    dry_run: bool,
    json: bool,
    extra: ExtraArguments = lambda _: {},
    build_discarder: Callable[[Store], Discarder] | None = None,
) -> tuple[int, Sequence[int]]:
    """Apply an operator's action to rows and print the result. Return the exit code and the numbers of the changed rows.

    Args:
        action: The action, such as replaying dead letters.
        numbers: The numbers of the rows that the operator names.
        matching: Returns the numbers of all rows that match the filters. None without ``--all-matching``.
        words: The action's past participle (``replayed``), and the JSON key for the rows whose state did not allow it.
        has_filters: Whether the operator gave filters.
        reason: The operator's reason.
        dry_run: Whether to print only what would happen.
        json: Whether to print JSON.
        extra: Returns additional arguments of the action for the first row, the second row, and so on.
        build_discarder: Returns what performs the action instead, if it discards dead letters.

    Raises:
        WrongUse: The options conflict, or there is no reason.
    """
    _check_selection(numbers, is_all_matching=matching is not None, has_filters=has_filters)
    settings = load_site_settings()
    operator_decision = build_decision(settings, reason)
    participle, skipped_key = words
    async with store_to_change(settings, dry_run=dry_run) as store:
        selected = await matching(store) if matching else numbers
        discarder = build_discarder(store) if build_discarder else None
        if dry_run and not discarder:
            changed = await action.find_eligible(store, selected)
        else:
            if discarder:
                outcomes = discarder.perform(selected, operator_decision)
            else:
                outcomes = action.perform(store, selected, operator_decision, extra)
            with progress_bar(action.name.capitalize(), len(selected), quiet=json) as bar:
                changed = await _collect_changed_rows(outcomes, bar, total=len(selected), participle=participle)
    changed_set = set(changed)
    skipped = [number for number in selected if number not in changed_set]
    if json:
        told = discarder.audience.as_json() if discarder else {}
        print_json({"act": action.name, "dry_run": dry_run, "numbers": changed, skipped_key: skipped, **told})
    else:
        _print_action_result(action, participle, len(changed), skipped, dry_run=dry_run)
        if discarder and changed:
            print_line(discarder.audience.describe())
    return EXIT_FAILURE if skipped else EXIT_OK, changed


def _check_selection(numbers: Sequence[int], *, is_all_matching: bool, has_filters: bool) -> None:
    if bool(numbers) == is_all_matching:
        raise WrongUse("Specify either numbers or --all-matching.")
    if numbers and has_filters:
        raise WrongUse("Filters can only be used with --all-matching, not with numbers.")


async def _collect_changed_rows(
    outcomes: AsyncIterator[tuple[int, bool]], bar: ProgressBar, *, total: int, participle: str
) -> list[int]:
    """Run an action to its end and return the changed rows. If it fails, tell the operator how far it got."""
    changed = []
    try:
        async for number, was_changed in outcomes:
            if was_changed:
                changed.append(number)
            bar.advance()
    except PmpError:
        print_notice(
            f"{len(changed)} of {total} were {participle} before this error. Run the command again to process the rest."
        )
        raise
    return changed


def _print_action_result(
    action: Action, participle: str, changed_count: int, skipped: Sequence[int], *, dry_run: bool
) -> None:
    if dry_run:
        print_line(f"Would be {participle}: {changed_count}. Nothing was changed.")
    else:
        print_line(f"{participle.capitalize()}: {changed_count}.")
    if skipped:
        allowed_states = " or ".join(sorted(action.states))
        print_line(f"Not {participle}: {', '.join(map(str, skipped))}. The state must be {allowed_states}.")
