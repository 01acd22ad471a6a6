"""Add ``pytest --quarter N``, which runs only that quarter of the tests that have the mark ``rotating``."""

import pytest


def pytest_addoption(parser):
    parser.addoption("--quarter", type=int, choices=(1, 2, 3, 4), help="run only this quarter of the rotating tests")


@pytest.hookimpl(trylast=True)  # after -m has deselected tests
def pytest_collection_modifyitems(config, items):
    """Choose every fourth one, so that each quarter has an equal share of each table of cases."""
    if quarter := config.getoption("quarter"):
        left_out = [item for item in items if item.get_closest_marker("rotating")]
        del left_out[quarter - 1 :: 4]
        config.hook.pytest_deselected(items=left_out)
        items[:] = [item for item in items if item not in left_out]
