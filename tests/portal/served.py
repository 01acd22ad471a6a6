"""The site of the stories: one `pmp up` and one Chromium for all, and new browser profiles for each."""

import asyncio
import base64
import os
import subprocess
import sys
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager
from dataclasses import dataclass
from pathlib import Path
from zoneinfo import ZoneInfo

from frontends.portal.cookies import SESSION_COOKIE
from frontends.portal.site import PortalSettings, Site
from frontends.server_common.serve import open_listener, serve
from handlers.program.policy import Policy
from messages.sealing_key import SealingKey
from tests.helpers.console import real_time
from tests.helpers.forked import Forked, run_pmp
from tests.helpers.idle import until_idle
from tests.helpers.ports import free_port
from tests.helpers.servers import wait_until
from tests.helpers.site import Counted, until
from tests.portal.chromium import WIDE, write_sheets
from tests.portal.in_process import portal_in
from tests.portal.people import People
from workers.client import Publisher

VARIABLES = {
    "PMP_PORTAL_FORMS_PER_MINUTE": "10000", "PMP_CONSOLE_LISTEN": "", "PMP_HEALTH_LISTEN": "",
    "PMP_PROGRAMME__MAILS_PER_RECIPIENT_HOUR": "1000000",
}  # fmt: skip
_PMP_WITH_QUICK_HASHES = """
import sys, handlers.secrets, tests.helpers.contexts, frontends.cli
handlers.secrets.PasswordHasher = lambda: tests.helpers.contexts.QUICK_HASHER
sys.exit(frontends.cli.main())
"""
"""The stories register and sign in many people. The integration tests run `pmp up` with the real, slow hash."""


def free_address():
    return f"127.0.0.1:{free_port()}"


@contextmanager
def pmp_up(folder):
    """Run `pmp up` in a new folder. Its output is in the file ``log`` there."""
    addresses = {f"PMP_{role}_LISTEN": free_address() for role in ("PORTAL", "ENTRANCE", "SFTP")}
    variables = os.environ | VARIABLES | addresses
    with (folder / "log").open("wb") as log:
        process = subprocess.Popen(
            [sys.executable, "-c", _PMP_WITH_QUICK_HASHES, "up"], cwd=folder, env=variables, stdout=log, stderr=log
        )
    try:
        said = (folder / "log").read_text
        wait_until(lambda: "Ready. " in said() or process.poll() is not None, "`pmp up` is ready", seconds=600)
        assert process.poll() is None, said()
        yield folder
    finally:
        process.terminate()
        process.wait(120)


@dataclass
class ServedSite:
    """Has all that ``People`` has. ``env`` holds the lines of .local/env."""

    people: People
    chromium: object
    stack: AsyncExitStack
    folder: Path
    env: dict

    def __getattr__(self, name):
        return getattr(self.people, name)

    @property
    def url(self):
        return self.people.site.settings.url

    async def browser(self, person=None, **options):
        """Return a page in a new browser, in which this person is signed in."""
        context = await self.chromium.new_context(**{"base_url": self.url, "viewport": WIDE} | options)
        self.stack.push_async_callback(context.close)
        if person is not None:
            await context.add_cookies(
                [{"name": SESSION_COOKIE, "value": await self.cookie_of(person), "url": self.url, "httpOnly": True}]
            )
        return await context.new_page()

    async def reader(self, person):
        """Return a browser without scripts, which is much quicker. Only a site in this process has one."""
        return await self.people.browser(person)

    async def until_idle(self):
        """Wait until `pmp up` has done all that is due."""
        await until_idle(Counted(self.folder / ".local/pmp.db"), due_by=real_time())

    async def pmp(self, *words):
        """Run a command beside `pmp up`. Return its exit code, output and errors."""
        return await run_pmp(words, os.environ | VARIABLES, cwd=self.folder)

    async def another_portal(self, **changed):
        """Start `pmp portal` beside `pmp up`. Return the process and its address. Cookies hold for both ports."""
        address = free_address()
        log = self.folder / f"log-{address.partition(':')[2]}"
        variables = os.environ | VARIABLES | {"PMP_PORTAL_LISTEN": address} | changed
        process = Forked("frontends.cli:main", ["portal"], variables, stdout=log, stderr=log, cwd=self.folder)
        self.stack.callback(lambda: process.returncode is None and process.kill())
        await until(lambda: "Ready" in log.read_text() or process.returncode is not None, "the portal is ready")
        assert process.returncode is None, log.read_text()
        return process, f"http://{address}"


@asynccontextmanager
async def served_site(folder, chromium, *, is_in_process=False, **options):
    """Provide the site that `pmp up` runs in this folder, or a portal in this process with the options of ``portal_in``."""
    async with AsyncExitStack() as stack:
        people, env = await (_in_process if is_in_process else _beside_pmp_up)(stack, folder, **options)
        stack.push_async_callback(write_sheets, chromium)
        yield ServedSite(people, chromium, stack, folder, env)


async def _beside_pmp_up(stack, folder):
    lines = (folder / ".local/env").read_text().splitlines()
    env = dict(line.split("=", 1) for line in lines if not line.startswith("#"))
    key = SealingKey(env["SEALING_KEY_ID"], base64.b64decode(env["SEALING_PUBLIC_KEY"]))
    settings = PortalSettings(
        env["PMP_PORTAL_URL"], key, folder / ".local/documents", ZoneInfo(Policy().time_zone), "", "", "", 1, 1
    )
    publisher = await stack.enter_async_context(Publisher(env["PMP_AMQP_URL"], app_id="story", sealing_key=key))
    return People(Site(settings, publisher, real_time), folder / ".local/mail"), env


async def _in_process(stack, folder, **options):
    listening, stopping = open_listener("127.0.0.1:0", "portal"), asyncio.Event()
    portal = await stack.enter_async_context(
        portal_in(folder, portal_url=f"http://127.0.0.1:{listening.getsockname()[1]}", **options)
    )
    stack.push_async_callback(asyncio.wait_for, asyncio.create_task(serve(portal.app, listening, stopping)), None)
    stack.callback(stopping.set)
    return portal, {}
