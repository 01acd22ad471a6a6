"""The first job of a new site, by commands alone: load drugs, submit a file, read the email, and get a history.

The rows in ``tests/house/fda`` are unchanged ones from the National Drug Code Directory of April 2019.
Source: US Food and Drug Administration; public domain.
"""

import email.policy
import json
import shutil
import subprocess
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path

from tests.helpers.servers import wait_until

FDA = Path(__file__).parents[1] / "house" / "fda"
FILE = """\
TH*5.0*FIRST-1*01**{day}*013005Z*P**~~
IS*8605550100*EXAMPLE PHARMACY GROUP~
PHA*1234567893*0712340*BX1234563*EXAMPLE PHARMACY~
PAT**06*123456789****Alder*Robin****1 Example Street**Hartford*CT*06103**19800214*F*01~
DSP*00*RX1*{day}*0*{day}*00*01*00406051201*60*15*01*05*00***04*{day}~
PRE*1234567893*AS1234563***Birch*Kim~
DSP*00*RX2*{day}*0*{day}*00*01*00093005801*30*15*01*05*00***04*{day}~
PRE*1234567893*AS1234563***Birch*Kim~
DSP*00*RX3*{day}*0*{day}*00*01*00228202910*30*30*01*05*00***04*{day}~
PRE*1234567893*AS1234563***Birch*Kim~
TP*9~
TT*FIRST-1*12~
"""
# CDC's guideline of 2022 counts a mg of oxycodone as 1.5 MME, and one of tramadol as 0.2: 4 × 5 × 1.5 and 2 × 50 × 0.2.
MME_PER_DAY = {"oxycodone/acetaminophen": 30, "tramadol": 20, "alprazolam": None}


class Terminal:
    """Runs a ``pmp`` in a folder."""

    def __init__(self, command, folder, variables):
        self.command = command
        self.folder = folder
        self._options = {"cwd": folder, "env": variables, "text": True, "stdout": subprocess.PIPE}

    def __call__(self, *words, code=0):
        done = subprocess.run([*self.command, *words], stderr=subprocess.PIPE, check=False, **self._options)
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout

    @contextmanager
    def running(self, *words):
        """Run a site while the block runs. Yield what it printed until it was ready."""
        with subprocess.Popen([*self.command, *words], stderr=subprocess.STDOUT, **self._options) as process:
            try:
                said = ""
                for line in process.stdout:
                    said += line
                    if line.startswith("Ready"):
                        break
                else:
                    raise AssertionError(said)
                yield said
            finally:
                process.terminate()
                process.communicate(timeout=60)


def get_first_history(pmp, mail_folder):
    """The pharmacy hears of its file, and the test account sees the drugs with their MME."""
    shutil.copytree(FDA, pmp.folder, dirs_exist_ok=True)
    pmp("drugs", "load", "product.txt", "package.txt")
    (pmp.folder / "day.dat").write_text(FILE.format(day=f"{datetime.now(UTC) - timedelta(days=2):%Y%m%d}"))
    assert json.loads(pmp("submit", "day.dat", "--json"))["result"]["pharmacies"][0]["stored"] == 3

    wait_until(lambda: any("day.dat" in text for text in _mails(mail_folder)), "the email about the file is there")
    assert not any("Alder" in text for text in _mails(mail_folder))

    patient = ("--last", "Alder", "--first", "Robin", "--born", "1980-02-14")
    fills = json.loads(pmp("history", *patient, "--as", "TEST-PRESCRIBER", "--json"))["report"]["fills"]
    found = {fill["drug"].lower(): fill.get("mme_per_day") or None for fill in fills}
    assert found == MME_PER_DAY, found


def _mails(folder):
    mails = (email.message_from_bytes(file.read_bytes(), policy=email.policy.default) for file in folder.rglob("*.eml"))
    return [mail["Subject"] + mail.get_body(("plain",)).get_content() for mail in mails]
