"""A doctor asks for a patient through RabbitMQ, with ``pmp history`` and with a client in Node (rules 80 to 93, 108)."""

import asyncio
import json
import shutil
import sys
from collections.abc import AsyncIterator
from datetime import timedelta
from pathlib import Path

import pytest

from frontends.local.rabbitmq import Broker
from messages.dispensation import DispensationRecordSubmitted
from tests.helpers.forked import run_pmp
from tests.helpers.people import open_account
from tests.helpers.records import know_drugs, record
from tests.helpers.site import SubprocessSite, site_on
from tests.helpers.tools import unavailable
from workers import factory
from workers.client import Publisher

EXAMPLES = Path(__file__).parents[2] / "examples"
PMP = (sys.executable, "-c", "import sys; from frontends.cli import main; sys.exit(main())")
ROBIN = ("--last", "Example", "--first", "Robin", "--born", "1980-01-01", "--as", "ADA")


@pytest.fixture
async def site(rabbitmq: Broker, amqp_url: str, tmp_path: Path) -> AsyncIterator[SubprocessSite]:
    """Robin has one fill of last week, and a namesake whose first name is almost the same. Dr. Ada Sample has an account."""
    site = await site_on(rabbitmq, amqp_url, tmp_path).declared()
    try:
        async with factory.open_store(site.settings()) as store:
            await store.migrate()
            await open_account(store, "ADA", last_name="Prescriber", dea="AS1234563")
            await open_account(store, "JO", "Admin")
            await know_drugs(store)
        await site.start()
        async with Publisher(site.amqp_url, app_id="pharmacy") as pharmacy:
            for number, name in (("701", "ROBIN"), ("702", "ROBYN")):
                body = record(number, filled_on=factory.now().date() - timedelta(days=7), patient={"first_name": name})
                message = DispensationRecordSubmitted.model_validate(body, strict=False)
                assert (await pharmacy.ask(message, timeout_seconds=20)).status == "accepted"
        yield site
    finally:
        await site.stop_all()


async def run(site: SubprocessSite, *command: str, said: str = "", cwd: Path | None = None) -> tuple[int, str]:
    """Run a command as a person does. Return its exit code and all that it printed."""
    if command[: len(PMP)] == PMP and not said:
        code, out, errors = await run_pmp(command[len(PMP) :], site.environment, cwd=cwd)
        return code, errors + out
    process = await asyncio.create_subprocess_exec(
        *command, stdin=asyncio.subprocess.PIPE, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.STDOUT,
        env=site.environment | {"AMQP_URL": site.amqp_url}, cwd=cwd,
    )  # fmt: skip
    output, _ = await process.communicate(said.encode())
    return process.returncode or 0, output.decode()


async def test_a_doctor_sees_the_history_on_a_terminal_and_as_a_page(site: SubprocessSite, tmp_path: Path) -> None:
    """One exact person is shown at once. Of several similar ones the doctor chooses. Nobody is found for another name."""
    page = tmp_path / "robin.html"
    code, shown = await run(site, *PMP, "history", *ROBIN, "--html", str(page))
    assert (code, "Robin Example, DOB January 1, 1980" in shown) == (0, True), shown
    assert "Active today          Oxycodone 10 mg, 30 MME/day (20 mg/day), supply through" in shown
    assert "May be the same patient: Robyn Example" in shown
    assert "<h2>Timeline</h2>" in page.read_text()

    similar = [word if word != "Robin" else "Robbin" for word in ROBIN]
    code, listed = await run(site, *PMP, "history", *similar, said="\n")
    assert (code, "Select the patient" in listed, "Oxycodone" in listed) == (1, True, False), listed
    code, chosen = await run(site, *PMP, "history", *similar, said="1\n")
    assert (code, "Oxycodone 10 mg" in chosen) == (0, True), chosen

    code, nobody = await run(site, *PMP, "history", "--last", "Zweig", "--first", "Olga", *ROBIN[4:])
    assert (code, "No matching patient was found for Olga Zweig" in nobody) == (1, True), nobody


async def test_a_program_gets_json_for_each_outcome_and_chooses_by_flags(site):
    async def ask(*words):
        _, said = await run(site, *PMP, "history", "--json", "--last", "Example", "--born", "1/1/1980", *words)
        return json.JSONDecoder().raw_decode(said, said.index("{"))[0]

    listed, chosen, refused = await asyncio.gather(
        ask("--first", "Robbin", "--as", "ADA"),
        ask("--first", "Robbin", "--as", "ADA", "--choose", "1,2"),
        ask("--first", "Robin", "--as", "NOBODY"),
    )
    assert (listed["outcome"], len(listed["persons"]), len(chosen["report"]["fills"])) == ("choose", 2, 2)
    assert refused["status"] == "refused"


async def test_a_doctor_lists_own_fills_and_a_patient_gets_a_copy(site: SubprocessSite, tmp_path: Path) -> None:
    """The copy says who looked, on the terminal and on the page."""
    code, shown = await run(site, *PMP, "history", "fills", "--as", "ADA")
    assert (code, "2 fills for prescriber AS1234563" in shown, "Robyn Example" in shown) == (0, True, True), shown
    passport, page = tmp_path / "passport.jpg", tmp_path / "copy.html"
    passport.write_bytes(b"scan")
    proof = ("--document", str(passport), "--document-kind", "passport", "--html", str(page))
    code, shown = await run(site, *PMP, "history", "copy", *ROBIN[:-1], "JO", *proof)
    assert (code, "Who accessed these records" in shown, "Sam Prescriber  Physician" in shown) == (0, True, True), shown
    assert "<h2>Access history</h2>" in page.read_text()
    assert shown.startswith("Release these records only if")  # Standard error comes first, and is no part of the copy.
    assert "Release these records" not in page.read_text()
    code, shown = await run(site, *PMP, "lists", "tickets")
    assert (code, "open_tickets is for --staff or --administrator" in shown) == (2, True)
    code, shown = await run(site, *PMP, "lists", "tickets", "--as", "ADA")
    assert (code, shown.splitlines()[-1]) == (0, "Tickets: none")


async def test_an_administrator_compares_two_patients_and_merges_them(site: SubprocessSite) -> None:
    """The list has no names. The two stand side by side for a reason that is stored, and a merge can be undone."""

    async def patients(*command: str) -> str:
        code, shown = await run(site, *PMP, "patients", *command)
        assert code == 0, shown
        return shown

    while "similar first name" not in (listed := await patients("list")):
        await asyncio.sleep(0.2)
    assert "robyn" not in listed.casefold()
    decision = ("1", "--why", "The pharmacy says so.")
    shown = await patients("show", *decision)
    rows = {line[:15].strip(): " ".join(line[15:].split()) for line in shown.splitlines()}
    assert (rows["last name"], rows["date of birth"]) == (
        "Example Example same",
        "January 1, 1980 January 1, 1980 same",
    )
    assert rows["first name"] in ("Robin Robyn similar", "Robyn Robin similar")
    for command, state in (("merge", "merged"), ("undo", "declined")):
        await patients(command, *decision, "--as", "administrators@example.org")
        assert "similar first name" in await patients("list", "--state", state)


async def test_a_client_in_node_opens_the_answer(site: SubprocessSite) -> None:
    """It uses Node's own cryptography, and one library for AMQP."""
    if not shutil.which("npm"):
        unavailable("npm", "the example needs it for its AMQP library.")
    if not (EXAMPLES / "node_modules").exists():
        code, said = await run(site, "npm", "ci", "--no-audit", "--no-fund", cwd=EXAMPLES)
        assert code == 0, said
    code, shown = await run(site, "node", str(EXAMPLES / "history.mjs"), "ADA", "Example", "Robin", "1980-01-01")
    assert (code, "ROBIN EXAMPLE, born 1980-01-01" in shown) == (0, True), shown
    assert "Oxycodone 10 mg, 30 days" in shown
