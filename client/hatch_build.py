"""Build the client from the server's source, so that nothing is written twice.

The build copies the modules that the client imports into the package ``pmp_client``, and rewrites their imports. For example,
``messages/ticket.py`` becomes ``pmp_client/messages/ticket.py``.
"""

import ast
import re
import tomllib
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, override

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

_CLIENT = Path(__file__).resolve().parent
_SERVER = _CLIENT.parent
_SERVER_IMPORT = re.compile(r"^( *from )(?=(?:messages|workers)[. ][\w.]* ?import )", re.MULTILINE)


class CopyModules(BuildHookInterface[Any]):
    """Adds the copies to a wheel or an sdist."""

    @override
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Write the copies to a temporary folder, which lasts as long as this hook."""
        if (_CLIENT / "PKG-INFO").exists():  # This is an sdist, which already has them.
            return
        self._copies = TemporaryDirectory()
        for file in sorted(_collect_files()):
            name = (
                file.relative_to(_CLIENT) if file.is_relative_to(_CLIENT) else "pmp_client" / file.relative_to(_SERVER)
            )
            copy = self._copies.name / name
            copy.parent.mkdir(parents=True, exist_ok=True)
            source = _SERVER_IMPORT.sub(r"\1pmp_client.", file.read_text("utf-8"))
            copy.write_text(source.replace('__version__ = ""', f'__version__ = "{self.metadata.version}"'), "utf-8")
            build_data["force_include"][str(copy)] = name.as_posix()


def _collect_files() -> set[Path]:
    """Return the client's own modules, those of its import contract, and everything that they need."""
    contracts = tomllib.loads((_SERVER / "pyproject.toml").read_text("utf-8"))["tool"]["importlinter"]["contracts"]
    (modules,) = (contract["source_modules"] for contract in contracts if contract.get("id") == "client")
    pending = {*_CLIENT.glob("pmp_client/*.py"), *(file for module in modules for file in _find_sources(module))}
    collected: set[Path] = set()
    while pending:
        collected |= pending
        pending = {needed for file in pending if file.suffix == ".py" for needed in _find_needed(file)} - collected
    return collected


def _find_needed(file: Path) -> Iterator[Path]:
    """Yield the server's modules that a module imports, and the data files that it names."""
    data_files = {path.name: path for path in file.parent.iterdir() if path.suffix in (".csv", ".toml")}
    for node in ast.walk(ast.parse(file.read_bytes())):
        match node:
            case ast.ImportFrom(module=str(module), names=names, level=0):
                for name in names:  # Each may be a module, too.
                    yield from _find_sources(f"{module}.{name.name}")
            case ast.Constant(value=str(text)) if text in data_files:
                yield data_files[text]


def _find_sources(dotted_name: str) -> Iterator[Path]:
    """Yield the server's files that Python runs to import a name, including those of its packages."""
    path = _SERVER
    for part in dotted_name.split("."):
        path /= part
        # The names are compared exactly, because some file systems would find answer.py for the class Answer.
        sources = (path / "__init__.py", path.with_suffix(".py"))
        yield from (source for source in sources if source.is_file() and source in source.parent.iterdir())
