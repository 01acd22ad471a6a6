"""The clients in ``examples/`` work as they are written, in each language."""

from __future__ import annotations

import asyncio
import os
import shutil
import subprocess
import sys
from pathlib import Path

from tests.helpers.site import Site
from tests.house.test_tree import ROOT
from tests.integration.test_entrance import Client, client, site
from workers.factory import now, open_store
from workers.local.sample_account import TEST_ACCOUNT, add_test_account

__all__ = ["client", "site"]  # fixtures

FILE = "messages/samples/dispensation.file_submitted.dat"
LAST_YEAR = now().year - 1  # The sample's fills get this year, because the history covers only two years.
EXAMPLES = [
    (["python3", "examples/send_file.py", FILE], "accepted"),
    (["node", "examples/register.mjs"], "accepted"),
    (["java", "examples/SendFile.java", FILE], '200 {"status":"accepted"'),
    (["php", "examples/open_ticket.php"], "accepted T20"),
    (["php", "examples/history.php", "Alder", "Robin", "1980-02-14"], f"complete\n{LAST_YEAR}-06-11  00093005801"),
    (["node", "examples/lists.mjs", "open_tickets", "administrator", "administrators@example.org"], "{\n  ticket_id:"),
]
PACKAGES = {"node": "nodejs", "java": "default-jdk-headless", "php": "php-cli"}


def environment_with(program: str) -> dict[str, str]:
    """Return an environment in which the program can run. If this machine has none, Debian's package is unpacked."""
    if shutil.which(program):
        return dict(os.environ)
    unpack = [str(ROOT / "deploy/unpack-debian"), program, PACKAGES[program]]
    folder = Path(subprocess.run(unpack, check=True, capture_output=True, text=True).stdout.strip())
    links = folder.parent / f"{program}.bin"  # Debian's own links, such as php -> php8.2, come with the installation
    links.mkdir(exist_ok=True)
    found = next(path for path in sorted(folder.rglob(f"bin/{program}*")) if os.access(path, os.X_OK))
    (links / program).unlink(missing_ok=True)
    (links / program).symlink_to(found)
    libraries = {str(path.parent) for path in folder.rglob("*.so*")}
    return os.environ | {"PATH": f"{links}:{os.environ['PATH']}", "LD_LIBRARY_PATH": ":".join(sorted(libraries))}


async def test_the_example_in_the_readme_opens_a_ticket(site: Site) -> None:
    """It uses the Python client of this project."""
    await site.start()
    variables = os.environ | {"PMP_AMQP_URL": site.amqp_url}
    run = await asyncio.create_subprocess_exec(
        sys.executable, "examples/open_ticket.py", cwd=ROOT, env=variables, stdout=-1, stderr=-1
    )
    output, errors = await run.communicate()
    assert output.decode().startswith("accepted {'number': 'T20"), errors.decode()


async def test_each_example_sends_its_message(client: Client, site: Site, tmp_path: Path) -> None:
    """With the variables and the test account of `make up`. The history shows what the files brought before."""
    await site.start()
    async with open_store(site.settings()) as store:
        await add_test_account(store, now())
    recent = tmp_path / "recent.dat"
    recent.write_text((ROOT / FILE).read_text().replace("*202506", f"*{LAST_YEAR}06"))
    for words, expected in EXAMPLES:
        command = [word.replace(FILE, str(recent)) for word in words]
        variables = environment_with(command[0]) | client.variables | {"TEST_ACCOUNT": TEST_ACCOUNT}
        run = await asyncio.create_subprocess_exec(*command, cwd=ROOT, env=variables, stdout=-1, stderr=-1)
        output, errors = await run.communicate()
        assert output.decode().startswith(expected), (command, output.decode(), errors.decode())
