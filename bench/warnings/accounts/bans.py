"""Bar some people, and measure whether the task "Access to verify" finds their accounts, and nobody else's.

One year's bans arrive together after the last day, so that they do not disturb the other measures. The rates are assumed.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from random import Random

from bench.warnings.accounts.population import User
from bench.warnings.accounts.story import ADMINISTRATORS, LAST_DAY
from bench.warnings.notifications.measures import Measure
from bench.warnings.notifications.script import Script, Step, Transcript
from tests.helpers.vendor import DELEGATE

_SANCTIONED = 0.003
"""The share of licensees whom their board bars in a year. As many licensees have no account."""
_REVOKED = 0.001
_BANS_MIN = 8
_EVERY_NTH_HAS_SECOND_ACCOUNT = 4
_EVERY_NTH_HAS_TWIN = 10


@dataclass(frozen=True)
class Bans:
    """The accounts of the barred people, and what an administrator reads the next morning."""

    account_ids: set[str]
    tasks: Step
    blocked: Sequence[Step]
    dashboard: Step


def add_bans(script: Script, users: Sequence[User], chance: Random) -> Bans:
    """Let the boards name only the license number, as they write it, and let administrators revoke some accounts."""
    sanction_count = max(round(len(users) * _SANCTIONED), _BANS_MIN)
    barred = chance.sample(users, sanction_count + max(round(len(users) * _REVOKED), _BANS_MIN))
    second_accounts = [_write_delegate(user, "second") for user in barred[::_EVERY_NTH_HAS_SECOND_ACCOUNT]]
    twins = [_write_delegate(user, "twin") | {"first_name": "Quinn"} for user in barred[::_EVERY_NTH_HAS_TWIN]]
    script.add_message(LAST_DAY, 19, "import.accounts", {"rows": second_accounts + twins})
    numbers = [user.license for user in barred[:sanction_count]]
    numbers += [user.neighboring_license for user in chance.sample(users, sanction_count)]
    for number in numbers:
        script.add_message(
            LAST_DAY, 20, "credential.changed", {"credential": "license", "status": "revoked", "number": number}
        )
    for user in barred[sanction_count:]:
        decision = {"account_id": user.account_id, "ground": "policy_breach", "administrator": ADMINISTRATORS[0]}
        script.add_message(LAST_DAY, 20, "account.revoked", decision)

    morning = LAST_DAY + 1
    script.add(morning, 7, "run_job", name="administrators_digest")
    return Bans(
        account_ids={user.account_id for user in barred} | {row["account_id"] for row in second_accounts},
        tasks=script.add(morning, 9, "read_list", request={"list": "today", "only": "access-to-verify"}),
        blocked=[
            script.add(morning, 9, "read_list", request={"list": "accounts", "state": state})
            for state in ("suspended", "revoked")
        ],
        dashboard=script.add(morning, 9, "time_dashboard"),
    )


def _write_delegate(user: User, label: str) -> dict[str, str]:
    """Return an account that has the user's name, date of birth and phone number."""
    row = {name: value for name, value in user.as_import_row().items() if not name.endswith(("_number", "npi"))}
    return row | {"account_id": f"{user.account_id}-{label}", "email": f"{label}.{user.email}", "role": DELEGATE}


def measure_bans(bans: Bans, transcript: Transcript) -> list[Measure]:
    listed_ids = [row["reference"] for section in transcript.results[bans.tasks] for row in section["rows"]]
    blocked_ids = {row["account_id"] for step in bans.blocked for row in transcript.results[step]}
    missed = Measure("barred people's accounts that have access and no task the next morning", "0")
    missed.add("all", len(bans.account_ids - blocked_ids - set(listed_ids)), len(bans.account_ids))
    needless = Measure('rows of "Access to verify" in a year that are about nobody who is barred', "at most 10")
    needless.add("all", sum(account_id not in bans.account_ids for account_id in listed_ids), len(listed_ids))
    return [missed, needless]
