"""`pmp alerts`: read the alerts that users posted about patients (rule 28). Reading one requires a reason, and is audited."""

from typing import Annotated, Literal

from cyclopts import App, Parameter

from frontends.cli.app import (
    NO_LIMIT,
    AsJson,
    LimitOption,
    ReasonOption,
    choice_to_filter,
    load_site_settings,
    open_existing_store,
)
from frontends.cli.bulk_actions import build_decision
from frontends.cli.output import format_stored_timestamp, print_fields, print_json, print_list
from messages.errors import Permanent
from store.patients import posted_alerts
from workers.operator_tools.operator_actions import read_alert

app = App(name="alerts", help="List or read the patient alerts that users have posted.")

State = Literal["posted", "withdrawn", "any"]
_FIELDS = "no alert_id author_id concern state posted_at withdrawn_at withdrawn_by".split()


@app.command(name="list")
async def list_(
    *,
    state: Annotated[State, Parameter(help="Filter by state.")] = "posted",
    before: Annotated[int, Parameter(help="Show the next page: only alerts with a lower number.")] = NO_LIMIT,
    most: LimitOption = 100,
    json: AsJson = False,
) -> None:
    """List patient alerts, newest first, without the patient or the alert text."""
    async with open_existing_store(load_site_settings()) as store:
        rows = await store.read(
            lambda tx: posted_alerts.load_page(tx, state=choice_to_filter(state), before=before, limit=most)
        )
    print_list(
        f"Patient alerts ({state})",
        rows,
        {
            "no": "no",
            "posted": lambda row: format_stored_timestamp(row["posted_at"]),
            "alert": "alert_id",
            "concern": "concern",
            "author": "author_id",
            "state": "state",
        },
        json=json,
        # These are the keys of the --json output.
        fields=_FIELDS,
        next_steps=[
            "Run `pmp alerts show ALERT --why …` to see the patient and the text. Your access will be recorded."
        ],
    )


@app.command
async def show(
    alert_id: Annotated[str, Parameter(help="The alert ID from `pmp alerts list`.")],
    /,
    *,
    why: ReasonOption,
    json: AsJson = False,
) -> None:
    """Show a patient alert, including the patient and the text. Your access and reason are recorded."""
    settings = load_site_settings()
    operator_decision = build_decision(settings, why)
    async with open_existing_store(settings) as store:
        alert = await read_alert(store, alert_id, operator_decision)
    if alert is None:
        raise Permanent(f"There is no alert {alert_id}.")
    row, patient_id = alert
    details = {name: row[name] for name in _FIELDS} | {"patient_id": patient_id, "text": row["text"]}
    if json:
        print_json(details)
    else:
        print_fields(details)
