"""Find the interpreter of a version that a benchmark runs."""

import sys
from pathlib import Path

THIS_CHECKOUT = Path(__file__).resolve().parents[1]


def find_python(checkout: Path) -> str:
    """Return the interpreter that has the libraries of the version in this folder. Exit with advice if there is none."""
    if checkout.resolve() == THIS_CHECKOUT:
        return sys.executable
    if not (checkout / "workers").is_dir():
        sys.exit(f"{checkout} does not contain a version of this project.")
    python = checkout.resolve() / ".venv" / "bin" / "python"
    if not python.is_file():
        sys.exit(
            f"{checkout} has no virtual environment. Run `make setup` there, because each version needs its own libraries."
        )
    return str(python)
