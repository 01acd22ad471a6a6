"""`pmp alerts`: read the alerts that users posted about patients (rule 28). Reading one requires a reason, and is audited."""

from __future__ import annotations

from typing import Annotated, Literal

from cyclopts import App, Parameter

from messages.errors import Permanent
from store.patients import alerts
from workers.cli.app import (
    NO_LIMIT,
    AsJson,
    LimitOption,
    ReasonOption,
    build_decision,
    choice_to_filter,
    load_site_settings,
    open_existing_store,
)
from workers.cli.output import format_timestamp, print_fields, print_json, print_list
from workers.operator_tools.operator_actions import read_alert

app = App(name="alerts", help="List alerts that users posted about patients. Read one of them.")

State = Literal["posted", "withdrawn", "any"]
_FIELDS = "no alert_id author_id concern state posted_at withdrawn_at withdrawn_by".split()


@app.command(name="list")
async def list_(
    *,
    state: Annotated[State, Parameter(help="Only in this state.")] = "posted",
    before: Annotated[int, Parameter(help="Only alerts with a smaller number, to see the next page.")] = NO_LIMIT,
    most: LimitOption = 100,
    json: AsJson = False,
) -> None:
    """List alerts, newest first, without the patient and the text."""
    async with open_existing_store(load_site_settings()) as store:
        rows = await store.read(
            lambda tx: alerts.load_page(tx, state=choice_to_filter(state), before=before, limit=most)
        )
    print_list(
        f"Alerts ({state})",
        rows,
        {
            "no": "no",
            "posted": lambda row: format_timestamp(row["posted_at"]),
            "alert": "alert_id",
            "concern": "concern",
            "author": "author_id",
            "state": "state",
        },
        json=json,
        fields=_FIELDS,
        next_steps=["`pmp alerts show ALERT --why …` shows patient and text, and records that you saw them."],
    )


@app.command
async def show(
    alert_id: Annotated[str, Parameter(help="The id from `pmp alerts list`.")],
    /,
    *,
    why: ReasonOption,
    json: AsJson = False,
) -> None:
    """Show one alert with its patient and text. This is recorded, with your reason."""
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
