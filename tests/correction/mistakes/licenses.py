"""An operator loads a license list that is old or incomplete, and then the current one (rule 21)."""

from collections.abc import Callable
from functools import partial

from frontends.cli.importing import commands
from frontends.cli.importing.run import Options
from messages import import_ as i
from tests.correction.site import InProcessSite, StepFailed
from tests.correction.story import MISTAKE_DAYS, Action, Story
from tests.helpers.vendor import spreadsheet
from tests.simulation.story.cast import PHYSICIAN
from tests.simulation.story.joining import form
from tests.simulation.story.script import on

_Rows = list[dict[str, str]]
_MORE_PRESCRIBERS = 12
"""With fewer, no list would be put on hold."""


def _load(rows: _Rows, day: int, *, exit_code: int = 0) -> Action:
    async def run(site: InProcessSite) -> None:
        file = spreadsheet(site.folder / "licenses.csv", rows)
        options = Options(why="Weekly license list", json=True)
        output = await site.run_import(commands.licenses, file, as_of=on(day).isoformat(), options=options)
        if output["exit_code"] != exit_code:
            raise StepFailed(f"The license list of day {day} should end with exit code {exit_code}: {output}")

    return run


def _load_wrong_list(
    story: Story, spoil: Callable[[_Rows], _Rows], view: str, path: str, *, is_first: bool = False, exit_code: int = 0
) -> None:
    """Add prescribers, of whom the first is revoked. Both sites load the current list on the day of the remedy."""
    people = [story.cast.person(PHYSICIAN) for _ in range(_MORE_PRESCRIBERS)]
    accounts = [
        i.ImportedAccount(
            **form(person).model_dump(exclude_none=True), account_id=person.registration_id, email=person.email,
            role=person.role, state="active", approved_on=on(-400),
        )
        for person in people
    ]  # fmt: skip
    story.do(-1, "07:00", i.ImportAccounts(rows=tuple(accounts)))
    rows = [
        {"csp_number": person.csp, "name": person.last_name, "status": "active", "expires_on": on(700).isoformat()}
        for person in (*people, *story.prescribers)
    ]
    rows[0] |= {"status": "revoked", "expires_on": on(-5).isoformat()}
    day = story.chance.choice(MISTAKE_DAYS)
    remedy_day = story.choose_remedy_day(day)
    story.do(-1, "07:10", _load(rows, -1), "clean" if is_first else "both")
    if is_first:
        story.do(-1, "07:10", _load(spoil(rows), -1), "faulty")
    # An account that another mistake has closed is not put on hold, and could not search until this remedy.
    taken = {person.csp for person in story.prescribers if person not in story.free_accounts}
    right_rows = {row["csp_number"]: row for row in rows if row["csp_number"] in taken}
    wrong_rows = [right_rows.get(row["csp_number"], row) for row in spoil(rows)]
    story.do(day, "12:00", _load(wrong_rows, day, exit_code=exit_code), "faulty")
    story.expect_symptom(remedy_day, view, path)
    story.do(remedy_day, "12:00", _load(rows, remedy_day))


def _before_the_renewals(rows: _Rows) -> _Rows:
    return [row | {"status": "active", "expires_on": on(-30).isoformat()} for row in rows]


MISTAKES = {
    "old license list with today's date": partial(
        _load_wrong_list,
        spoil=_before_the_renewals,
        view="operator alerts",
        path=r"\[licenses_unconfirmed\]",
        exit_code=1,
    ),
    "license list from before a revocation": partial(
        _load_wrong_list,
        spoil=lambda rows: [rows[1] | {"csp_number": rows[0]["csp_number"]}, *rows[1:]],
        view="tasks",
        path=r"\[ended-sanctions\]",
    ),
    "license list with a wrong lapse": partial(
        _load_wrong_list,
        spoil=lambda rows: [rows[0], rows[1] | {"status": "lapsed"}, *rows[2:]],
        view="accounts",
        path=r"\[.*\]\.state",
    ),
    "license list cut short": partial(
        _load_wrong_list,
        spoil=lambda rows: rows[:2],
        view="operator alerts",
        path=r"\[licenses_missing\]",
        is_first=True,
    ),
}
