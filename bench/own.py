"""Measure whether one user's reads get slower when everybody else has ten times the data."""

import statistics
import time
from collections.abc import Awaitable, Callable, Mapping, Sized
from datetime import timedelta
from functools import partial
from typing import Final

from bench import state
from bench.figures import Row, Size
from bench.growth import temporary_site
from bench.histories import SearchedSite
from bench.stage import Stage
from handlers.lists.word_patterns import word_patterns
from store.contract import Transaction, is_postgres
from store.history import fills_by_prescriber, requests
from tests.helpers.databases import change
from tests.helpers.postgres import postgres_server
from tests.helpers.records import NOW, bring, record
from workers.factory import now, use_patient_secret

_FILLS, _REQUESTS, _ACCOUNTS = 50_000, 5_400, 3_000
"""The usual size of the others' data."""
_OWN: Final = 20
_TURNS: Final = 21
_NUMBERS = "WITH RECURSIVE numbers(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < {})"
_ADD_REQUESTS = """
    INSERT INTO history_requests (request_id, requester_id, on_behalf_of, audience, state, criteria, from_on, to_on,
        case_number, reason, persons, patient_ids, asked_at, seq)
    SELECT {user} || '-' || n, {user}, '', 'treating', 'complete', '{{}}', '2025-01-01', '2026-01-01', '', '', '[]', '[]',
        '2026-01-01T00:00:00.000000Z', -n FROM numbers"""
_ADD_REGISTRATIONS = """
    INSERT INTO registrations (registration_id, email, email_key, role, state, state_since, first_name, last_name, applicant,
        supervisors, password_hash, terms_version, terms_agreed_at, submitted_at, decided_at, seq)
    SELECT 'U' || n, n || '@example.org', n || '@example.org', 'Dentist', 'approved', '2026-01-01', 'Robin', 'Example' || n,
        '{"first_name":"Robin","last_name":"Example' || n || '"}', '', '', '', '', '', '2026-01-01', 0 FROM numbers"""
_ADD_ACCOUNTS = """
    INSERT INTO accounts (account_id, email, email_key, role, state, first_name, last_name, password_hash, password_set_on,
        password_expires_on, approved_at)
    SELECT registration_id, email, email_key, role, 'active', first_name, last_name, '', '', '', state_since
    FROM registrations WHERE registration_id LIKE 'U%'"""


async def own(stage: Stage, _: Size) -> list[Row]:
    """Compare two stores of each engine in which one user has the same data."""
    found = await _compare(stage, None, "SQLite")
    with postgres_server(print) as server:
        return found + await _compare(stage, server.url, "PostgreSQL")


async def _compare(stage: Stage, server: str | None, engine: str) -> list[Row]:
    async with temporary_site(stage, server, "usual") as usual, temporary_site(stage, server, "tenfold") as tenfold:
        await _load(usual, 1)
        await _load(tenfold, 10)
        found = []
        for what, (read, expected) in _READS.items():
            times: tuple[list[float], list[float]] = [], []
            for _ in range(_TURNS):  # in turns, so that a busy machine slows both alike
                for site, taken in zip((usual, tenfold), times, strict=True):
                    assert len(await site.store.read(read)) == expected, what
                    begun = time.perf_counter()
                    await site.store.read(read)
                    taken.append((time.perf_counter() - begun) * 1000)
            small, large = map(statistics.median, times)
            name = f"{engine}: {what}, with 10 times the others' data ÷ usual"
            found.append((name, f"{large / small:.2f}", f"{large:.1f} ms ÷ {small:.1f} ms"))
    return found


async def _load(site: SearchedSite, factor: int) -> None:
    """Store the user's data first, which puts it behind all newer rows."""
    await use_patient_secret(site.store)
    days = (NOW.date() - timedelta(days=1 + 4 * place) for place in range(_OWN))
    await bring(site.store, *(record(f"OWN{day}", filled_on=day) for day in days))
    await site.project()
    await site.grow(factor * _FILLS // state.FILLS_PER_PERSON)
    for number, sql in (
        (_OWN, _ADD_REQUESTS.format(user="'OWN'")),
        (factor * _REQUESTS, _ADD_REQUESTS.format(user="'D' || (n % 400)")),
        (factor * _ACCOUNTS, _ADD_REGISTRATIONS),
    ):
        await change(site.store, _NUMBERS.format(number) + sql)
    await change(site.store, _ADD_ACCOUNTS)
    await change(site.store, "VACUUM ANALYZE" if is_postgres(site.where) else "PRAGMA wal_checkpoint(TRUNCATE)")


async def _own_fills(tx: Transaction) -> Sized:
    """Read up to today, because the user's fills have fixed dates, and the others' are of the last year."""
    from_on = NOW.date() - timedelta(days=90)
    return (
        await fills_by_prescriber.load_by_prescriber(tx, {"AS1234563"}, from_on=from_on, to_on=now().date(), limit=2001)
    ).rows


async def _nobody_by_name(tx: Transaction) -> Sized:
    (word,) = word_patterns("nobody")
    words = {"word_1": word, "word_2": "", "word_3": "", "word_4": ""}
    filters = {"state": "", "unused_since": "", "approved_before": ""}
    return await tx.rows(
        "lists_accounts.found",
        after=1 << 62,
        typed="nobody",
        number="NOBODY",
        csp="NOBODY",
        limit=21,
        **words,
        **filters,
    )


_READS: Final[Mapping[str, tuple[Callable[[Transaction], Awaitable[Sized]], int]]] = {
    "one user's own fills": (_own_fills, _OWN),
    "one user's request history": (partial(requests.load_page, account_id="OWN", before=1 << 62, limit=101), _OWN),
    "a search of accounts for part of a name": (_nobody_by_name, 0),
}
"""What is read, and how many rows it finds."""
