"""`pmp health`: one line and an exit code for Nagios and similar systems."""

from __future__ import annotations

from handlers.operations import operator_alerts
from messages.errors import PmpError, StoreFull
from workers.cli.app import AsJson, existing_store, site_settings
from workers.cli.output import print_json, say
from workers.factory import now
from workers.operator_tools.write_probe import WriteProbe

_WORDS = ("OK", "WARNING", "CRITICAL", "UNKNOWN")


async def health(*, json: AsJson = False) -> int:
    """Say in one line whether something needs a person.

    The exit codes are those of Nagios: 0 nothing, 1 something today, 2 something now, 3 unknown, because the database
    does not answer.
    """
    try:
        settings = site_settings()
        async with existing_store(settings) as store:
            stored = await store.read(lambda tx: operator_alerts.look(tx, settings.programme, now()))
            found = (await WriteProbe(store).complete(stored)).needs
    except StoreFull as error:
        code, text = 2, str(error)
    except PmpError as error:
        code, text = 3, str(error)
    else:
        code = 2 if any(need.urgency == "now" for need in found) else int(bool(found))
        text = ". ".join(need.text for need in found) or "Nothing needs a person"
    if json:
        print_json({"code": code, "state": _WORDS[code].lower(), "text": text})
    else:
        say(f"{_WORDS[code]}: {' '.join(text.split())}")
    return code
