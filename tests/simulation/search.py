"""Search everything that a simulation leaves for patient data and secrets (rules 27, 38 and 47)."""

import re
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from tests.helpers.every_row import Tables
from tests.helpers.live_folder import read_files
from tests.helpers.mail_parser import parsed
from tests.simulation.checks import Check
from tests.simulation.sent import SentMessage
from tests.simulation.story.cast import Cast

RECORDS = frozenset(
    {"dispensations", "dispensation_versions", "patient_identities", "unread_persons", "error_subjects"}
)
SEARCHES = frozenset({"history_requests", "search_audits", "searched_names"})
"""A search, and an audit of who searched for a patient, are stored with their criteria (rules 112 and 124)."""
BODIES = frozenset({"dead_letters", "deferred"})
WORDS = frozenset({"tickets", "ticket_history", "conduct_cases", "conduct_history", "patient_alerts"})
"""What people write in tickets, cases and alerts: stored, shown in the portal, and nowhere else (rules 27, 28)."""
MAY_NUMBER = frozenset(
    {"patient_records", "missed_reviews", "open_errors", "submissions", "outbox", "inbox"}
    | {"clinical_alerts", "ended_alerts", "rejected_new_records"}
)
"""Prescription numbers alone: what follows the records, and reports to whoever handed them in (rule 47)."""
_NUMBER = re.compile(r"RXQ\d{7}")
_EIGHT_DIGITS = re.compile(r"[0-9](?<![0-9a-f][0-9])[0-9]{7}(?![0-9a-f])")  # not within a hash
_REPORTS = frozenset({"submission.status_report", "submission.failed", "submission.error_reminder"})
_LONG_ENOUGH = 8
_PREFIX_BYTES = len("Made-up")  # Every person's first password begins with this word.


@dataclass(frozen=True, slots=True)
class Places:
    """The places to search. ``files`` are those of the database, ``broker`` is the broker's data folder, if they are here."""

    tables: Tables
    files: tuple[Path, ...]
    mails: Path
    log: Path
    read: Mapping[str, str]
    """What operators read: the listing of dead letters, and the pages of the console."""
    broker: Path | None


def search(places: Places, cast: Cast, sent: list[SentMessage], links: set[str]) -> tuple[Check, ...]:
    """Return checks for patient data, prescription numbers and secrets. They name places, never values."""
    names_patient = _patients(cast)
    found, numbers, rows = Counter[str](), Counter[str](), 0
    for table, row in ((table, row) for table, kept in places.tables.items() for row in kept):
        rows, text = rows + 1, "\n".join(row.values())
        found[f"table {table}"] += table not in RECORDS | SEARCHES | BODIES | WORDS and names_patient(text)
        numbers[f"table {table}"] += table not in RECORDS | BODIES | MAY_NUMBER and bool(_NUMBER.search(text))
    mails = 0
    for notice, text in _mails(places.mails):
        mails += 1
        found[f"email {notice}"] += names_patient(text)
        numbers[f"email {notice}"] += notice not in _REPORTS and bool(_NUMBER.search(text))
    log = places.log.read_text()
    for name, text in {"log": log, **places.read}.items():
        found[name] += names_patient(text)
        numbers[name] += bool(_NUMBER.search(text))
    seen = rows + mails + log.count("\n") + len(places.read)
    return (
        Check("rule 27", "rows, emails, logs, pages without patients' names or birth dates", seen, _shown(found)),
        Check("rule 47", "rows, emails, logs, pages without prescription numbers", seen, _shown(numbers)),
        _secrets(places, sent, links),
    )


def _patients(cast: Cast) -> Callable[[str], bool]:
    """Return a test for last names and birth dates. One pattern for all of them would take a third of the simulation."""
    words = {one.last_name.lower() for one in cast.patients} | {f"{one.born_on}" for one in cast.patients}
    days = {f"{one.born_on:%Y%m%d}" for one in cast.patients}

    def names_patient(text: str) -> bool:
        text = text.lower()
        return any(word in text for word in words) or not days.isdisjoint(_EIGHT_DIGITS.findall(text))

    return names_patient


def _mails(folder: Path) -> Iterator[tuple[str, str]]:
    for file in folder.glob("*.eml"):
        mail = parsed(file.read_bytes())
        parts = [str(part.get_content()) for part in mail.walk() if part.get_content_maintype() == "text"]
        yield str(mail["X-PMP-Notice"]), "\n".join([str(mail["Subject"]), str(mail["To"]), *parts])


def _secrets(places: Places, sent: list[SentMessage], links: set[str]) -> Check:
    """Find passwords anywhere, and link secrets outside the email that brings them (rule 38)."""
    passwords = {one.password.encode() for one in sent if len(one.password) >= _LONG_ENOUGH}
    secrets = passwords | {link.encode() for link in links}
    against, bytes_seen = Counter[str](), 0
    for place, content, forbidden in _contents(places, passwords, secrets):
        bytes_seen += len(content)
        against[place] += sum(secret in content for secret in _possible_in(content, forbidden))
    for name, text in places.read.items():
        against[name] += sum(secret.decode() in text for secret in secrets)
    return Check(
        "rule 38", f"bytes without any of the {len(secrets)} passwords and link secrets", bytes_seen, _shown(against)
    )


def _possible_in(content: bytes, secrets: set[bytes]) -> set[bytes]:
    """Leave out secrets that cannot be there. A search for each of them in a busy broker's files would take many seconds.

    Cut the content into words of 8 bytes. Wherever a secret of 15 bytes or more stands, it covers a whole word.
    """
    if len(content) < 100_000:
        return _find_by_prefix(content, secrets)
    pieces = {one: {_words(one[at : at + 8])[0] for at in range(8)} for one in secrets if len(one) >= 15}
    seen = set[int]().union(*pieces.values()).intersection(_words(content))
    return {one for one in pieces if pieces[one] & seen} | _find_by_prefix(content, secrets - pieces.keys())


def _find_by_prefix(content: bytes, secrets: set[bytes]) -> set[bytes]:
    """Return the secrets that are in the content. Most passwords begin alike, so one search serves them all."""
    found: set[bytes] = set()
    for prefix in {secret[:_PREFIX_BYTES] for secret in secrets}:
        at = content.find(prefix)
        while at >= 0:
            found.update(secret for secret in secrets if content.startswith(secret, at))
            at = content.find(prefix, at + 1)
    return found


def _words(content: bytes) -> memoryview:
    return memoryview(content)[: len(content) // 8 * 8].cast("Q")


def _contents(places: Places, passwords: set[bytes], secrets: set[bytes]) -> Iterator[tuple[str, bytes, set[bytes]]]:
    for table, rows in places.tables.items() if not places.files else ():  # a server keeps its files to itself
        yield f"table {table}", "\n".join(text for row in rows for text in row.values()).encode(), secrets
    for file in places.files:
        yield "store file", file.read_bytes(), secrets
    yield "log", places.log.read_bytes(), secrets
    for file in places.mails.glob("*.eml"):
        yield "email", file.read_bytes(), passwords
    for _, content in read_files(places.broker) if places.broker is not None else ():
        yield "broker's files", content, secrets


def _shown(found: Counter[str]) -> tuple[str, ...]:
    return tuple(f"{place}: {number}" for place, number in sorted(found.items()) if number)
