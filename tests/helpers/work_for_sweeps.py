"""Fill a store so that every sweep has work, and has rows that it must leave alone. All of it grows with one number."""

import json
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from handlers.context import ProgramSettings
from handlers.program.policy import Policy
from handlers.secrets import Vault, new_private_key
from handlers.sweeps import AnySweep, IntervalSweep, sweeps
from messages.lists.accounts import NO_PASSWORD_ON
from store.contract import Store, format_db_timestamp
from store.engines.postgres import PostgresStore
from tests.helpers.databases import change, rows
from tests.helpers.records import OPIOID, know_drugs, record

NOW = datetime(2026, 6, 16, 15, tzinfo=UTC)  # a Tuesday, after the hour of the last sweep
TODAY = NOW.date()
_KEYS = {"new": new_private_key(), "old": new_private_key()}
PROGRAMME = ProgramSettings(
    Policy(invite_unregistered=True, figures_page=True, figures_email=True),
    Vault(_KEYS),
    ("admin@example.org",),
    operators_on_call=("operator@example.org",),
)


def _on(days: int) -> str:
    return f"'{TODAY + timedelta(days=days)}'"


def _at(days: float) -> str:
    return f"'{format_db_timestamp(NOW + timedelta(days=days))}'"


def _either(due: str, other: str) -> str:
    """Return the value of a column: every other row is due."""
    return f"CASE WHEN i % 2 = 0 THEN {due} ELSE {other} END"


@dataclass(frozen=True)
class _Filler:
    store: Store

    async def add(self, table: str, number: int, /, **values: str) -> None:
        """Insert rows. The values are SQL, in which ``i`` counts the rows. Other required columns are empty or 0."""
        columns = await _required(self.store, table) | values
        await change(
            self.store,
            f"INSERT INTO {table} ({', '.join(columns)}) "
            f"WITH RECURSIVE series (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM series WHERE i < {number}) "
            f"SELECT {', '.join(columns.values())} FROM series",
        )


_REQUIRED: dict[tuple[type, str], dict[str, str]] = {}


async def _required(store: Store, table: str) -> dict[str, str]:
    """Return an empty value for each column that needs one."""
    if (type(store), table) not in _REQUIRED:
        query = (
            "SELECT column_name, data_type FROM information_schema.columns WHERE table_schema = current_schema() "
            f"AND table_name = '{table}' AND is_nullable = 'NO' AND column_default IS NULL AND is_identity = 'NO'"
            if isinstance(store, PostgresStore)
            else f"SELECT name, type FROM pragma_table_info('{table}') WHERE \"notnull\" AND dflt_value IS NULL"
        )
        found = await rows(store, query)
        _REQUIRED[type(store), table] = {name: "0" if "int" in kind.lower() else "''" for name, kind in found}
    return _REQUIRED[type(store), table]


async def fill(store: Store, users: int, *, requests: int = 0) -> None:
    """Store so many users, about as many of all that is cleaned up, and a tenth of what a sweep changes row by row."""
    filler = _Filler(store)
    await _accounts(filler, users)
    await _applicants(filler, users // 10)
    await _reports(filler, users)
    await _histories(filler, users, requests or users)
    await _last_quarter(filler, users)
    await _help_desk(filler, users // 10)
    await _old_rows(filler, users * 2)
    await filler.add(
        "inbox", users // 10, sender="'portal'", message_id="'failed' || i", kind="'dispensation.zero_reported'",
        state="'dead'", received_at=_at(0),
    )  # fmt: skip


def in_order() -> list[AnySweep]:
    """Return all sweeps in the order in which a scheduler runs them after a late start."""
    return sorted(sweeps().values(), key=lambda one: "" if isinstance(one, IntervalSweep) else one.at.isoformat())


async def _accounts(filler: _Filler, users: int) -> None:
    few, address = users // 10, "'user' || i || '@example.org'"
    person = {
        "email": address,
        "email_key": address,
        "role": "'Physician (MD/DO)'",
        "first_name": "'Robin'",
        "last_name": "'Alder'",
    }
    await filler.add(
        "accounts", users, account_id="'A' || i", state=f"CASE WHEN i <= {few} THEN 'suspended' ELSE 'active' END",
        password_hash="CASE WHEN i % 10 = 0 THEN '' ELSE 'hash' END", password_set_on=_on(-80), approved_at=_at(-400),
        password_expires_on=f"CASE WHEN i % 10 = 0 THEN '{NO_PASSWORD_ON}' ELSE {_on(3)} END", **person,
    )  # fmt: skip
    form = """'{"first_name":"Robin","last_name":"Alder","dea_number":"D' || i || '"}'"""
    await filler.add(
        "registrations", users, registration_id="'A' || i", state="'approved'", applicant=form, state_since=_at(-400),
        decided_at=_at(-400), **person,
    )  # fmt: skip
    await filler.add(
        "suspensions", few, account_id="'A' || i", cause="'administrator'", until_on=_on(0), since_at=_at(-9)
    )
    warned = _on(max(PROGRAMME.policy.credential_warning_days))
    await filler.add(
        "credentials", users + few, credential="'csp'", number_key="'C' || i", status="'active'", as_of=_on(-9),
        lapses_on=f"CASE WHEN i % 10 = 5 THEN {_on(0)} ELSE {warned} END", holder_name="'Robin Alder'",
        holder_email=address, holder_email_key=address,
    )  # fmt: skip
    await filler.add(
        "credentials", few, credential="'csp'", number_key="'L' || i", status="'lapsed'", as_of=_at(-1), lapses_on=_on(-1),
        source="'list'", listed_on=_on(-1), hold="'pending'", hold_at=_at(-1),
    )  # fmt: skip
    await filler.add("held_credentials", users, account_id="'A' || i", credential="'csp'", number_key="'C' || i")
    await filler.add(
        "delegate_links", users, delegate_id="'B' || i", supervisor_id="'A' || i", state="'approved'", decided_at=_at(-200)
    )  # fmt: skip
    seed = Vault({"old": _KEYS["old"]}).sealing_key.encrypt("seed")
    await filler.add("second_factors", few, account_id="'A' || i", key_id="'old'", seed=f"'{seed}'", added_at=_at(-9))
    await filler.add("invitations", few, account_id="'A' || (i * 10)", per_day=str(few * 3 // 4))


async def _applicants(filler: _Filler, number: int) -> None:
    address = "'applicant' || i || '@example.org'"
    await filler.add(
        "registrations", number, registration_id="'R' || i", email=address, email_key=address, role="'Physician (MD/DO)'",
        state="'email_verification'", applicant="""'{"first_name":"Robin","last_name":"Alder"}'""", state_since=_at(-40),
    )  # fmt: skip
    await filler.add(
        "waits", number, wait_key="'registration R' || i", since=_at(-40), expires_on=_on(-10), is_announced="1"
    )


_EMPTY_REPORT = """'{"faults": [], "pharmacies": []}'"""


async def _reports(filler: _Filler, pharmacies: int) -> None:
    address = "'pharmacy' || i || '@example.org'"
    await filler.add(
        "dispensers", pharmacies, dispenser="'P' || i", name="'Alder Pharmacy'", kind="'pharmacy'", dea="'P' || i",
        contact_email=address, submitters="'[\"gateway\"]'", registered_on=_on(-400), covered_to=_on(-8), last_report_on=_on(-8),
    )  # fmt: skip
    await filler.add("dispenser_numbers", pharmacies, number="'P' || i", dispenser="'P' || i")
    await filler.add(
        "submissions", pharmacies, sender="'gateway'", transaction_control="'T' || i", report=_EMPTY_REPORT,
        received_at=_at(-2), seq="i", contact=address,
    )  # fmt: skip
    await filler.add(
        "open_errors", pharmacies, seq="i", sender="'gateway'", dispenser="'P' || i", prescription_number="'N' || i",
        reported_on=_on(-2),
    )  # fmt: skip
    await filler.add(
        "dispenser_exemptions", 1, dispenser="'P2'", reason="'sample'", from_on=_on(-400), to_on=_on(-390), is_shortened="1"
    )  # fmt: skip
    await filler.add(
        "dispensations", pharmacies, dispenser="'P2'", prescription_number="'E' || i", filled_on=_either(_on(-380), _on(-395)),
        state="'active'", marks="'exempt:sample'", original=f"'{json.dumps(record())}'", patient_born_on="'1980-01-01'",
    )  # fmt: skip
    await filler.add("program_numbers", 1, number="'P3'", dispenser="'P3'", is_program="1")
    await filler.add(
        "dispensations", pharmacies, dispenser="'P3'", prescription_number="'M' || i", filled_on=_on(-380), state="'active'",
        product_id=_either("''", f"'{OPIOID}'"), original=f"'{json.dumps(record())}'", patient_born_on="'1980-01-01'",
    )  # fmt: skip


async def _histories(filler: _Filler, users: int, requests: int) -> None:
    await filler.add(
        "treatments", requests, patient_id="'p' || i", prescriber=f"'D' || (i % {users})", began_on=_on(-100), ends_on=_on(30),
        due_on=_on(0),
    )  # fmt: skip
    await filler.add(
        "clinical_alerts", users, patient_id="'p' || i", rule="'mme'", raised_on=_on(-1), prescriber="'D' || i",
        noticed_on=_on(-1),
    )  # fmt: skip
    period = {"from_on": _on(-365), "to_on": _on(0)}
    await filler.add(
        "history_requests", requests, request_id="'H' || i", requester_id=f"'A' || (1 + i % {users})", audience="'treating'",
        state="'answered'", patient_ids="""'["p' || i || '"]'""", persons="'[]'",
        asked_at=f"CASE WHEN i > {requests * 29 // 30} THEN {_at(-1)} ELSE {_at(-20)} END", **period,
    )  # fmt: skip
    await filler.add(
        "history_requests", users // 5, request_id="'I' || i", requester_id="'A1'", audience="'investigator'",
        state="'approved'", patient_ids="'[]'", persons="'[]'", asked_at=_at(-40),
        collect_until=_either(_on(-1), _on(1)), **period,
    )  # fmt: skip


async def _last_quarter(filler: _Filler, users: int) -> None:
    """Give half of the users one fill each, from January to March."""
    prescribers = users // 2
    await know_drugs(filler.store)
    await filler.add("record_months", 3, month="202600 + i")
    day = "'2026-0' || (1 + i % 3) || '-01'"
    fill = {"dispenser": "'P1'", "prescription_number": "'Q' || i", "filled_on": day, "quantity": "'60'"}
    fill |= {"written_on": day, "days_supply": "30", "product_id": f"'{OPIOID}'"}
    original = json.dumps(record(prescriber={"last_name": "Alder"}))
    await filler.add("dispensations", prescribers, state="'active'", original=f"'{original}'", **fill)
    await filler.add(
        "patient_records", prescribers, month="202601 + i % 3", patient_key="'a' || i", has_duty="1",
        prescriber=f"'D' || (i + {prescribers})", **fill,
    )  # fmt: skip


async def _help_desk(filler: _Filler, number: int) -> None:
    await filler.add(
        "tickets", number, ticket_id="'T' || i", number="'HD-' || i", category="'high'", state="'open'", opened_at=_at(-3)
    )  # fmt: skip
    await filler.add(
        "ticket_targets", number, ticket_no="i", what="'response'", category="'high'", due_at=_at(-2), speaks_at=_at(-2)
    )  # fmt: skip
    await filler.add(
        "dead_letters", number * PROGRAMME.policy.authorisation_failures_max, sender=f"'sender' || (i % {number})", seq="-i",
        code="'not_authorised'", state="'refused'", died_at=_at(0),
    )  # fmt: skip


async def _old_rows(filler: _Filler, number: int) -> None:
    made_at = _either(_at(-3000), _at(0))
    in_order = f"CASE WHEN i <= {number // 2} THEN {_at(-3000)} ELSE {_at(0)} END"
    await filler.add(
        "inbox",
        number,
        sender="'portal'",
        message_id="'m' || i",
        state="'done'",
        received_at=in_order,
        settled_at=in_order,
    )
    await filler.add("outbox", number, channel="'event'", state="'sent'", created_at=in_order)
    await filler.add("dead_letters", number, seq="-i", state="'refused'", died_at=made_at)
    await filler.add("sealings", number, message_id="'m' || i", sealed_at=made_at)
    await filler.add("history_copies", number, seq="i", request_id="'H' || i", key_id="'new'", made_at=made_at)
    await filler.add("sessions", number, session_hash="'s' || i", ends_at=made_at)
    await filler.add("password_resets", number, reset_id="'r' || i", state="'used'", requested_at=made_at)
    await filler.add("entry_links", number, link_id="'l' || i", state="'used'", requested_at=made_at)
    await filler.add(
        "login_failures", number, address_key="'a' || i", failing_since=_at(-10), locked_until=_either("''", _at(-9))
    )  # fmt: skip
