"""The clients in ``examples/`` work as they are written, in each language. test_quickstart.py runs those of pmp_client."""

import asyncio
import sys
from pathlib import Path

from frontends.local.sample_account import add_test_account
from frontends.local.site_file import TEST_ACCOUNT
from tests.helpers.http_api import Client, client, site
from tests.helpers.repository import ROOT
from tests.helpers.site import SubprocessSite
from tests.helpers.tools import environment_with
from workers.factory import now, open_store

__all__ = ["client", "site"]  # fixtures

FILE = "messages/samples/dispensation.file_submitted.dat"
LAST_YEAR = now().year - 1  # The sample's fills get this year, because the history covers only two years.
HISTORY = (  # This site has no drug table.
    "complete\nCaution: The drug in fill 1 could not be identified. "
    "It may be an opioid or another controlled substance. Contact the pharmacy to verify.\n"
    f"{LAST_YEAR}-06-11  00093005801"
)
EXAMPLES = [
    ([sys.executable, "examples/open_ticket_with_pika.py"], "accepted {'number': 'T20"),
    (["python3", "examples/send_file.py", FILE], "accepted"),
    (["node", "examples/register.mjs"], "accepted"),
    (["java", "examples/SendFile.java", FILE], '200 {"status":"accepted"'),
    (["php", "examples/open_ticket.php"], "accepted T20"),
    (["php", "examples/history.php", "Alder", "Robin", "1980-02-14"], HISTORY),
    (["node", "examples/lists.mjs", "open_tickets", "administrator", "administrators@example.org"], "{\n  ticket_id:"),
]


async def test_each_example_sends_its_message(client: Client, site: SubprocessSite, tmp_path: Path, subtests) -> None:
    """With the variables and the test account of `make up`. The history shows what the files brought before."""
    await site.start()
    async with open_store(site.settings()) as store:
        await add_test_account(store, now())
    recent = tmp_path / "recent.dat"
    recent.write_text((ROOT / FILE).read_text().replace("*202506", f"*{LAST_YEAR}06"))
    own = client.variables | {"TEST_ACCOUNT": TEST_ACCOUNT, "PMP_AMQP_URL": site.amqp_url}
    for words, expected in EXAMPLES:
        with subtests.test(words[1]):  # A language that is missing skips only its own examples.
            command = [word.replace(FILE, str(recent)) for word in words]
            variables = environment_with(command[0]) | own
            run = await asyncio.create_subprocess_exec(*command, cwd=ROOT, env=variables, stdout=-1, stderr=-1)
            output, errors = await run.communicate()
            assert output.decode().startswith(expected), (command, output.decode(), errors.decode())
