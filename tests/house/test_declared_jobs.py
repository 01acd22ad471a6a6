"""A job is one function and one row. Whatever is missing fails with a sentence that says what to add."""

import pytest

from handlers.program.schedule import JOBS, Job
from handlers.sweeps import scheduled, sweeps
from messages.errors import Misconfigured


def test_each_row_has_its_function():
    advice = "Give each row of JOBS a function of the same name, with @scheduled, in its feature's sweeps.py."
    assert JOBS.keys() == sweeps().keys(), advice


@pytest.mark.parametrize(("decided", "forgotten"), [("awaits", "changes"), ("changes", "awaits")])
def test_a_forgotten_decision_is_named(decided, forgotten):
    with pytest.raises(Misconfigured, match=f"lacks `{forgotten}`. Add it"):
        Job("Reminds", at="06:00", **{decided: getattr(JOBS["password_expiry"], decided)})


@pytest.mark.parametrize("times", [None, {}, {"at": "06:00", "minutes": 5}])
def test_a_function_needs_a_row_with_one_schedule(times, monkeypatch):
    async def new_job(context):
        yield

    if times is not None:
        monkeypatch.setitem(JOBS, "new_job", Job("Reminds", changes="nothing", awaits=None, **times))
    with pytest.raises(Misconfigured, match="Give new_job a row in JOBS"):
        scheduled(new_job)
