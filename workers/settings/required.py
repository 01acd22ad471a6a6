"""Check the settings without which a site would look healthy, but lose its emails or leave its data unprotected."""

from pathlib import Path

from messages.errors import Misconfigured
from workers.settings.model import Settings
from workers.settings.sources import find_origin


def find_transport_problem(settings: Settings) -> str | None:
    """Return what to set if the site has not chosen where its emails go.

    A ``mail_folder`` in the settings file is no choice, because the installer writes that line.
    """
    if "transport" in settings.model_fields_set:
        return None
    has_folder_variable = find_origin(("mail_folder",), {}) == "environment" and settings.mail_folder != Path()
    if has_folder_variable and "smtp_host" not in settings.model_fields_set:
        return None
    return (
        'PMP_TRANSPORT is not set. Set transport = "smtp" to send emails through the server in smtp_host, or '
        'transport = "folder" to only write them to mail_folder, as a trial site should.'
    )


def refuse_missing_transport(settings: Settings) -> None:
    """Raise ``Misconfigured`` if the site has not chosen where its emails go."""
    if problem := find_transport_problem(settings):
        raise Misconfigured(problem)


def with_local_transport(settings: Settings) -> Settings:
    """Return the settings of a local development site, which writes its emails to the folder unless it names a mail server."""
    if settings.model_fields_set.isdisjoint({"transport", "smtp_host"}):
        return settings.model_copy(update={"transport": "folder"})
    return settings


def refuse_missing_keys(settings: Settings) -> None:
    """Raise ``Misconfigured`` if the site has no audit key (rule 60) or no sealing key (rule 38)."""
    problems = []
    if not settings.keys_of_audit().first:
        # Unlike PMP_AUDIT_KEY, a key with an ID can also continue a trail that began without a key.
        problems.append(
            "No audit key is set. If this site had one, restore it. Otherwise run `openssl rand -base64 32`, and set "
            'audit_keys = { a1 = "ITS OUTPUT" } (PMP_AUDIT_KEYS).'
        )
    if not settings.sealing_keys:
        problems.append(
            "No sealing key is set. If this site had one, restore it. Otherwise run `pmp keys new`, and set "
            "sealing_keys (PMP_SEALING_KEYS)."
        )
    if problems:
        raise Misconfigured("\n".join(problems))
