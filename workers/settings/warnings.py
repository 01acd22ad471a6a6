"""Warn about settings that are allowed but probably wrong. They appear at the start and in ``pmp settings``."""

from collections.abc import Iterator
from contextlib import suppress
from datetime import UTC, datetime
from urllib.parse import urlsplit

from handlers.program.roles import list_role_warnings
from messages.errors import Misconfigured, RecipientRefused
from notifier.address import normalize_mailbox
from workers.settings.model import Settings
from workers.settings.names import warn_of_ignored_names
from workers.settings.overrides import list_database_warnings, list_mail_folder_warnings, warn_of_merged_tables
from workers.settings.required import find_transport_problem, with_local_transport
from workers.settings.sources import read_file, settings_file

_EXAMPLE_DOMAINS = ("example.org", "example.com", "example.net")  # RFC 2606: addresses for examples

IF_KEY_LOST = "If no copy exists, follow the instructions for a lost key in docs/operations/keys.md."


def list_warnings(settings: Settings) -> list[str]:
    """Return a sentence for each warning. It names the setting and no secret."""
    return [
        *list_ineffective_settings(settings, datetime.now(UTC)),
        *list_database_warnings(),
        *list_mail_folder_warnings(),
        *warn_of_merged_tables(),
        *_audit_warnings(settings),
        *_transport_warnings(settings),
        *_address_warnings(settings),
        *_inbox_warnings(settings),
    ]


def list_ineffective_settings(settings: Settings, now: datetime) -> list[str]:
    """Return a sentence for each entry of the settings file or the roles file that has no effect."""
    warnings = list(warn_of_ignored_names(read_file(settings_file()), Settings))
    with suppress(Misconfigured):  # A wrong roles file is an error wherever the roles are needed.
        warnings += list_role_warnings(settings.roles_file)
    rule_begins_on = settings.programme.review_rule_begins_on
    if rule_begins_on is not None and rule_begins_on > settings.programme.local_date(now):
        warnings.append(
            "programme.review_rule_begins_on is in the future, so it has no effect yet. The review settings already apply "
            "to all prescriptions. Change them on the day when the new rule takes effect."
        )
    return warnings


def _audit_warnings(settings: Settings) -> Iterator[str]:
    """Warn of an audit trail without a key (rule 60)."""
    current_key = settings.keys_of_audit().first
    if not current_key:
        yield "PMP_AUDIT_KEY is not set. Anyone who can write to the database could forge the whole audit trail (rule 60)."


def _transport_warnings(settings: Settings) -> Iterator[str]:
    """Warn that a relay will not start. A site without a broker is a local one, which needs no mail settings."""
    if problem := find_transport_problem(settings if settings.amqp_url else with_local_transport(settings)):
        yield problem


def _address_warnings(settings: Settings) -> Iterator[str]:
    """Warn of addresses that are missing or only examples."""
    if not settings.administrators:
        yield "PMP_ADMINISTRATORS is empty, so no one will be notified of cases, tickets or pending decisions (rules 11 and 25)."
    if settings.transport != "smtp":
        return
    if not settings.operators_on_call:
        difference = " PMP_ON_CALL covers only critical tickets." if settings.on_call else ""
        yield f"PMP_OPERATORS_ON_CALL is empty, so urgent alerts will not be emailed.{difference}"
    elif any(_is_example(address) for address in settings.operators_on_call):
        yield "PMP_OPERATORS_ON_CALL still has an example address, at which urgent alerts will reach no one."
    for address in settings.operators_on_call:
        try:
            normalize_mailbox(address)
        except RecipientRefused as error:
            yield f"PMP_OPERATORS_ON_CALL has the entry {address!r}, which urgent alerts cannot reach: {error.text}."
    addresses = {
        "PMP_ADMINISTRATORS": settings.administrators,
        "PMP_MAIL_FROM": (settings.mail_from,),
        "PMP_CONTACT_EMAIL": (settings.contact_email,),
        "PMP_PORTAL_URL": (urlsplit(settings.portal_url).hostname or "",),
    }
    for name, values in addresses.items():
        if any(_is_example(value) for value in values):
            yield f"{name} still has its example value, which will appear in emails."


def _is_example(address_or_host: str) -> bool:
    host = address_or_host.rpartition("@")[2].lower()
    return any(host == domain or host.endswith(f".{domain}") for domain in _EXAMPLE_DOMAINS)


def _inbox_warnings(settings: Settings) -> Iterator[str]:
    """Warn if processed messages are deleted too early for a duplicate to be recognized."""
    programme = settings.programme
    longest_wait_days = max(programme.defer_days, programme.outbox_days)
    if programme.inbox_days < longest_wait_days:
        yield (
            f"PMP_PROGRAMME__INBOX_DAYS is {programme.inbox_days}, but a message or its reply can be pending for "
            f"{longest_wait_days} days. If the message is then sent again, it will be treated as new."
        )
