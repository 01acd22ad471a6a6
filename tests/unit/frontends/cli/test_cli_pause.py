"""An operator pauses a part for all machines, and it works again when the operator says so."""

from pathlib import Path

from tests.unit.frontends.cli.filled_store import Pmp, rows


def test_a_part_is_paused_once_and_resumed(store: Path, pmp: Pmp) -> None:
    """Both are recorded with the reason. An unknown part is wrong use."""
    assert pmp("pause", "retention", "--why", "A test.")[0] == 0
    assert pmp("pause", "retention", "--why", "A test.")[0] == 1
    assert pmp("pause", "nothing", "--why", "A test.")[0] == 2
    assert rows(store, "SELECT part, paused_by, why FROM paused") == [("retention", "grace", "A test.")]
    assert pmp("resume", "retention", "--why", "Done.")[0] == 0
    assert pmp("resume", "retention", "--why", "Done.")[0] == 1
    assert rows(store, "SELECT act, why FROM operator_acts")[-2:] == [
        ("part paused", "A test."),
        ("part resumed", "Done."),
    ]


def test_a_link_to_the_console_is_printed(store: Path, pmp: Pmp) -> None:
    """Only its hash is stored."""
    code, out, _ = pmp("console", "--only-look")
    assert (code, out.startswith("http://127.0.0.1:8484/sign-in/")) == (0, True)
    ((hashed, rights),) = rows(store, "SELECT hash, rights FROM sign_ins")
    assert (hashed in out, rights) == (False, "look")
