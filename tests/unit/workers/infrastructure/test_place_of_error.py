"""Operators see where our code failed, not where a library did."""

import pytest

from handlers.operations.operator_alerts import sanitize_kind
from workers.infrastructure.logs import find_code_location


def test_the_innermost_line_of_our_code_is_named() -> None:
    """With its folder, because two folders may have a file of the same name."""
    with pytest.raises(TypeError) as raised:
        sanitize_kind([])  # type: ignore[arg-type]
    assert find_code_location(raised.value).startswith("handlers/operations/operator_alerts.py:")
    assert find_code_location(raised.value).endswith(" sanitize_kind")


@pytest.mark.parametrize("library_file", ["/srv/workers/venv/library.py", "/venv/library/handlers/base.py"])
def test_a_folder_that_is_named_like_our_packages_does_not_make_a_library_ours(library_file: str) -> None:
    def fail() -> None:
        raise ValueError

    fail.__code__ = fail.__code__.replace(co_filename=library_file)
    with pytest.raises(ValueError) as raised:
        fail()
    assert find_code_location(raised.value) == ""
