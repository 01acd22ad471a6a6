"""The list of all kinds of messages."""

import re

import pytest

from messages.envelope import ASAP, JSON
from messages.message import families, kinds


@pytest.mark.parametrize("kind", kinds())
def test_a_kind_has_the_form_family_dot_event(kind: str) -> None:
    model = kinds()[kind]
    assert re.fullmatch(r"[a-z]+\.[a-z_]+(\.v[0-9]+)?", kind)
    assert kind.startswith(f"{model.family}.")
    assert model.__module__.removesuffix("_") == f"messages.{model.family}"
    assert model.content_type in (JSON, ASAP)


@pytest.mark.parametrize("kind", kinds())
def test_each_kind_has_a_description(kind: str) -> None:
    assert (kinds()[kind].__doc__ or "").strip()


def test_the_list_is_sorted_and_read_only() -> None:
    assert list(kinds()) == sorted(kinds())
    with pytest.raises(TypeError):
        kinds()["a.b"] = next(iter(kinds().values()))  # type: ignore[index]


def test_families_are_listed_once() -> None:
    assert families() == tuple(sorted({kind.partition(".")[0] for kind in kinds()}))
    assert {"registration", "approval", "account", "ticket", "dispensation"} <= set(families())
