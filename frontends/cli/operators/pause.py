"""`pmp pause` and `pmp resume`: stop a component on all machines for a while.

A component ("part") is a queue, a relay (which sends emails and events, or retries messages), or a sweep (a
scheduled job).
"""

from typing import Annotated

from cyclopts import Parameter

from frontends.cli.app import EXIT_FAILURE, EXIT_OK, AsJson, ReasonOption, WrongUse, load_site_settings, store_to_change
from frontends.cli.bulk_actions import build_decision
from frontends.cli.output import print_json, print_line
from handlers.sweeps import sweeps
from messages.message import families
from messages.values.suggestions import ask_if_meant, suggest_names
from store.operations import paused
from workers.broker.topology import plan_topology
from workers.operator_tools.operator_actions import resume_component

Part = Annotated[
    str,
    Parameter(
        help="The component: a queue (such as pmp.ticket), a scheduled job (such as retention), "
        "or a relay (mail, publish or waiting)."
    ),
]


async def pause(part: Part, /, *, why: ReasonOption, json: AsJson = False) -> int:
    """Pause a queue, relay or scheduled job on all machines, within 10 seconds. No data is lost while it is paused.

    Exit code 1: the component was already paused.
    """
    return await _set_paused(part, why, json=json, is_pause=True)


async def resume(part: Part, /, *, why: ReasonOption, json: AsJson = False) -> int:
    """Resume a paused queue, relay or scheduled job on all machines.

    Exit code 1: the component was not paused.
    """
    return await _set_paused(part, why, json=json, is_pause=False)


async def _set_paused(component: str, reason: str, *, json: bool, is_pause: bool) -> int:
    topology = plan_topology(families())  # The queues for all families (groups) of message types.
    components = sorted({*paused.RELAYS, *sweeps(), *(queue.name for queue in topology.queues)})
    if component not in components:
        advice = ask_if_meant(suggest_names(component, components)) or f"Choose from: {', '.join(components)}."
        raise WrongUse(f"There is no component {component}. {advice}")
    settings = load_site_settings()
    operator_decision = build_decision(settings, reason)
    change = paused.pause if is_pause else resume_component
    async with store_to_change(settings) as store:
        was_changed = await store.write(
            lambda tx: change(
                tx,
                component,
                operator=operator_decision.operator,
                reason=operator_decision.why,
                now=operator_decision.now(),
            )
        )
    if json:
        print_json({"part": component, "paused": is_pause, "changed": was_changed})
    elif was_changed:
        print_line(f"{component} will {'pause' if is_pause else 'resume'} on all machines within 10 seconds.")
    else:
        print_line(f"Nothing was changed. {component} {'is already paused' if is_pause else 'was not paused'}.")
    return EXIT_OK if was_changed else EXIT_FAILURE
