"""`pmp console`: print a link that signs an operator in to the console, the operators' website."""

from typing import Annotated

from cyclopts import Parameter

from frontends.cli.app import AsJson, load_site_settings, open_existing_store
from frontends.cli.output import print_json, print_line
from frontends.command_support.terminal import print_stderr
from frontends.console.sessions import RIGHTS
from frontends.servers.web import create_sign_in_link
from messages.errors import Misconfigured


async def console(
    *,
    only_look: Annotated[
        bool,
        Parameter(
            negative="",
            help="Create a read-only link, which does not allow taking actions or revealing message contents.",
        ),
    ] = False,
    json: AsJson = False,
) -> None:
    """Print a sign-in link for the operator console. The link can be used once and expires in 10 minutes.

    `pmp web` must be running on this machine. It is included in `pmp up` and `pmp run`.
    """
    settings = load_site_settings()
    if not settings.console_listen:
        raise Misconfigured("The console is disabled because PMP_CONSOLE_LISTEN is empty.")
    async with open_existing_store(settings) as store:
        link = await create_sign_in_link(store, settings, ("look",) if only_look else RIGHTS)
    if json:
        print_json({"link": link})
        return
    print_line(link)
    print_stderr("This link can be used once and expires in 10 minutes.")
