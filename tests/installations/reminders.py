"""Lead a running site from a pharmacy's file to a prescriber's review reminder, by commands alone."""

import json
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

from notifier.folder import read_folder
from tests.helpers.servers import wait_until

_FILE = """\
TH*5.0*MONTHS-1*01**{today:%Y%m%d}*013005Z*P**~~
IS*8605550100*EXAMPLE PHARMACY GROUP~
PHA*1234567893*0712340*BX1234563*EXAMPLE PHARMACY~
PAT**06*987654321****Willow*Jamie****2 Example Street**Hartford*CT*06103**19660311*M*01~
{fills}TP*11~
TT*MONTHS-1*14~
"""
_FILL = """\
DSP*00*RX{day:%m%d}*{day:%Y%m%d}*0*{day:%Y%m%d}*00*01*00406051201*90*30*01*05*00***04*{day:%Y%m%d}~
PRE*1234567893*AS1234563***Birch*Kim~
"""


def wait_for_email(mail_folder, template, recipient):
    def find_emails():
        return [mail for mail in read_folder(mail_folder) if (mail.notice, mail.to) == (template, recipient)]

    wait_until(find_emails, f"{template} is sent to {recipient}")
    return find_emails()[0]


def get_review_reminder(pmp, mail_folder, zone):
    """Submit 91 days of oxycodone, and run the job for yesterday. The scheduler has run it for today when it started."""
    today = datetime.now(ZoneInfo(zone)).date()
    fills = "".join(_FILL.format(day=today - timedelta(days=days)) for days in (91, 62, 33, 4))
    (pmp.folder / "months.dat").write_text(_FILE.format(today=today, fills=fills))
    assert json.loads(pmp("submit", "months.dat", "--json"))["result"]["pharmacies"][0]["stored"] == 4

    wait_until(lambda: "Willow" in pmp("lists", "reviews_due", "--as", "TEST-PRESCRIBER"), "the review is due")
    pmp("sweep", "review_due", "--on", str(today - timedelta(days=1)))
    reminder = wait_for_email(mail_folder, "review.due_digest", "kim.birch@example.org")
    assert "1 PMP review" in reminder.subject
    assert "Willow" not in reminder.text
