"""`pmp console`: print a link that signs an operator in to the console, the operators' website."""

from __future__ import annotations

from typing import Annotated

from cyclopts import Parameter

from messages.errors import Misconfigured
from workers.cli.app import AsJson, load_site_settings, open_existing_store
from workers.cli.output import print_json, print_line
from workers.command_support.terminal import print_notice
from workers.web.console.sessions import RIGHTS
from workers.web.role import create_sign_in_link


async def console(
    *,
    only_look: Annotated[bool, Parameter(negative="", help="The link may show pages, but not act or reveal.")] = False,
    json: AsJson = False,
) -> None:
    """Print a link that opens the console in a browser. It works once, within 10 minutes.

    The role `pmp web` must run on this machine. `pmp up` and `pmp run` include it.
    """
    settings = load_site_settings()
    if not settings.console_listen:
        raise Misconfigured("There is no console, because PMP_CONSOLE_LISTEN is empty.")
    async with open_existing_store(settings) as store:
        link = await create_sign_in_link(store, settings, ("look",) if only_look else RIGHTS)
    if json:
        print_json({"link": link})
        return
    print_line(link)
    print_notice("It works once, within 10 minutes.")
