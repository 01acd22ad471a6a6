"""An import of fills is wrong. The remedies are in "The last days" in docs/operations/switching.md."""

from collections.abc import Callable
from functools import partial

from tests.correction.story import OXYMORPHONE, Story, as_row, import_fills
from tests.correction.views import report_of
from tests.simulation.story.script import on

_Row = dict[str, str]
_WHOLE_PERIOD = f"{on(-365)}..{on(-2)}"


def _import_again(story: Story, wrong_fill_number: str, patient_view: str) -> None:
    remedy_day = story.choose_remedy_day(2)
    story.expect_symptom(remedy_day, patient_view, rf"\.outcome|\.report\.fills\[{wrong_fill_number}\].*")
    story.do(
        remedy_day,
        "15:00",
        import_fills([as_row(fill) for fill in story.extract], complete_for=_WHOLE_PERIOD),
        "faulty",
    )


def _map_wrongly(story: Story, change: Callable[[_Row], _Row]) -> None:
    story.import_step.where = "clean"
    rows = [as_row(fill) for fill in story.extract]
    story.do(-1, "08:00", import_fills([row | change(row) for row in rows]), "faulty")
    fill = next(fill for fill, row in zip(story.extract, rows, strict=True) if row | change(row) != row)
    _import_again(story, fill.record["DSP02"], report_of(fill.patient))


def _swap(one: str, other: str) -> Callable[[_Row], _Row]:
    return lambda row: {one: row[other], other: row[one]}


def _void_real_fills(story: Story) -> None:
    """The operator confirms that an extract is complete, although half of it is missing."""
    rows = [as_row(fill) for fill in story.extract[1::2]]
    story.do(story.chance.randrange(3), "15:00", import_fills(rows, complete_for=_WHOLE_PERIOD), "faulty")
    _import_again(story, story.extract[0].record["DSP02"], report_of(story.extract[0].patient))


def _import_test_data(story: Story) -> None:
    """The vendor's test data has fills that nobody dispensed, for real patients."""
    drug = {"ndc": OXYMORPHONE, "days": 30, "quantity": "180"}
    fills = [
        story.make_fill(
            patient, story.chance.choice(story.prescribers), story.chance.choice(story.pharmacies), -10, **drug
        )
        for patient in story.chance.sample(story.patients[:10], 4)
    ]
    story.do(story.chance.randrange(3), "15:00", import_fills([as_row(fill) for fill in fills]), "faulty")
    _import_again(story, fills[0].record["DSP02"], report_of(fills[0].patient))


MISTAKES = {
    "import with quantity and days' supply swapped": partial(_map_wrongly, change=_swap("quantity", "days_supply")),
    "import with first and last names swapped": partial(
        _map_wrongly, change=_swap("patient.first_name", "patient.last_name")
    ),
    "import with the date written as the date filled": partial(
        _map_wrongly, change=lambda row: {"filled_on": row["written_on"]}
    ),
    "import that voids real fills": _void_real_fills,
    "import of test data": _import_test_data,
}
