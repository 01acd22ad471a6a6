"""The table of old import paths, and the hook that serves it."""

import ast
import inspect
import pickle
import pkgutil
import runpy
import subprocess
import sys
from importlib import import_module
from pathlib import Path
from unittest import mock

import pytest

from messages._import_hook import OldPaths
from messages._moved import MOVED

ROOT = Path(__file__).parents[2]
PACKAGES = ("workers", "handlers", "store", "notifier", "messages")
FILES = {
    "__init__.py": "from messages import _import_hook",
    "_legacy.py": "def retired(): return 'retired'",
    "living.py": "STAYS = 1",
    "tool.py": "RAN_AS = __name__",
    "grown/__init__.py": "",
    "grown/part.py": "LIMIT = 5\nclass Thing: pass\ndef limit(): return LIMIT",
    "client.py": "__all__ = ['send']\ndef send(): pass",
    "pages.py": """
async def load_page(table, *, limit): return table, limit
def count(table, limit): return table, limit
class Pager:
    def read(self, limit): return limit
    @classmethod
    def create(cls, limit): return cls, limit
    @property
    def size(self): return 5
""",
    "emptied/__pycache__/stale.pyc": "",
}
TABLE = {
    "shop.old": "shop.grown.part",
    "shop.gone.deep.old": "shop.grown.part",
    "shop.emptied.old": "shop.grown.part",
    "shop.renamed": "shop.grown",
    "shop.old_tool": "shop.tool",
    "shop.retired": "shop._legacy",
    "shop.grown:Thing": "shop.grown.part",
    "shop.living:retired": "shop._legacy",
    "shop.living:Item": "shop.grown.part:Thing",
    "shop.split:retired": "shop._legacy",
    "shop.split:STAYS": "shop.living",
    "shop.client:post": "shop.client:send",
    "shop.pages:page_of": "shop.pages:load_page most=limit",
    "shop.pages:count": "shop.pages most=limit",
    "shop.pages:Pager.take": "read most=limit",
    "shop.pages:Pager.create": "create most=limit",
    "shop.pages:Pager.length": "size",
}


@pytest.fixture
def shop(tmp_path, monkeypatch):
    """Return a made-up package that has moved things in every way."""
    for name, text in FILES.items():
        (file := tmp_path / "shop" / name).parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(sys, "meta_path", [OldPaths(TABLE), *sys.meta_path])
    yield import_module("shop")
    for name in [name for name in sys.modules if name.partition(".")[0] == "shop"]:
        del sys.modules[name]


def run(code):
    names = {}
    exec(code, names)
    return names


@pytest.mark.parametrize("old", ["shop.old", "shop.gone.deep.old", "shop.emptied.old", "shop.renamed.part"])
@pytest.mark.parametrize(
    "code",
    [
        "import {old}; found = {old}",
        "import {old} as found",
        "from {package} import {last} as found",
        "import pkgutil; found = pkgutil.resolve_name('{old}')",
    ],
)
def test_an_old_path_gives_the_new_module_unharmed(shop, old, code):
    package, _, last = old.rpartition(".")
    found = run(code.format(old=old, package=package, last=last))["found"]
    assert found is shop.grown.part
    assert (found.__name__, found.__spec__.name, found.__package__) == (*["shop.grown.part"] * 2, "shop.grown")


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("shop.old:Thing", "shop.grown.part:Thing"),
        ("shop.grown:Thing", "shop.grown.part:Thing"),
        ("shop.living:Item", "shop.grown.part:Thing"),
        ("shop.living:STAYS", "shop.living:STAYS"),
        ("shop.retired:retired", "shop._legacy:retired"),
        ("shop.split:retired", "shop._legacy:retired"),
        ("shop.split:STAYS", "shop.living:STAYS"),
    ],
)
def test_an_old_name_can_be_imported_and_unpickled(shop, old, new):
    module, name = old.split(":")
    assert run(f"from {module} import {name}")[name] is pkgutil.resolve_name(new)
    assert run(f"from {module} import *")[name] is pkgutil.resolve_name(new)
    assert pickle.loads(f"c{module}\n{name}\n.".encode()) is pkgutil.resolve_name(new)


async def test_a_renamed_function_accepts_its_old_keywords(shop):
    pages = import_module("shop.pages")
    assert await pages.page_of("fills", most=3) == ("fills", 3)
    assert inspect.iscoroutinefunction(pages.page_of)
    with pytest.raises(TypeError, match="most"):
        await pages.load_page("fills", most=3)


def test_a_function_that_kept_its_name_accepts_old_and_new_keywords(shop):
    count = import_module("shop.pages").count
    assert count("fills", most=3) == count("fills", limit=3) == count("fills", 3) == ("fills", 3)


def test_renamed_members_keep_working(shop):
    pager_class = import_module("shop.pages").Pager
    assert pager_class().take(most=3) == 3
    assert pager_class.create(most=3) == pager_class.create(limit=3) == (pager_class, 3)
    assert pager_class().length == 5


def test_a_star_import_of_a_module_with_its_own_list_includes_old_names(shop):
    names = run("from shop.client import *")
    assert names["post"] is names["send"]


def test_a_patch_of_the_old_path_reaches_the_new_code(shop):
    with mock.patch("shop.old.LIMIT", 9), mock.patch("shop.living.retired", "patched"):
        assert (shop.grown.part.limit(), shop.living.retired) == (9, "patched")
    assert (shop.grown.part.limit(), shop.living.retired()) == (5, "retired")


def test_an_old_name_is_loaded_only_on_demand(shop):
    living = import_module("shop.living")
    assert "shop._legacy" not in sys.modules
    assert living.retired() == "retired"
    assert "retired" not in vars(living)


def test_an_old_path_runs_as_a_program(shop):
    assert runpy.run_module("shop.old_tool", run_name="__main__")["RAN_AS"] == "__main__"


@pytest.mark.parametrize(
    "code", ["import shop.no", "import shop.gone.no", "from shop.living import no", "from shop.renamed import no"]
)
def test_what_never_existed_is_not_found(shop, code):
    with pytest.raises(ImportError, match=r"\bno'"):
        run(code)


def test_discovery_finds_only_files(shop):
    import_module("shop.old")
    found = {module.name for module in pkgutil.walk_packages(shop.__path__, "shop.")}
    assert found == {
        "shop._legacy",
        "shop.living",
        "shop.tool",
        "shop.grown",
        "shop.grown.part",
        "shop.client",
        "shop.pages",
    }


@pytest.mark.parametrize("package", PACKAGES)
def test_each_package_installs_the_hook(package):
    code = f"import sys, {package}; print(type(sys.meta_path[0]).__name__)"
    assert subprocess.check_output([sys.executable, "-c", code], cwd=ROOT, text=True) == "OldPaths\n"


def current_path(old):
    """Return the path to which a row for a name or a member leads."""
    module, _, name = old.partition(":")
    target = MOVED[old].split()[0]
    if "." in name:
        return f"{module}:{name.partition('.')[0]}.{target}"
    return target if ":" in target else f"{target}:{name}"


def resolve_unwrapped(path):
    value = pkgutil.resolve_name(path)
    return inspect.unwrap(value) if inspect.isroutine(value) else value


def test_every_row_leads_to_what_it_names():
    for old, new in MOVED.items():
        module, _, name = old.partition(":")
        if name:
            assert module not in MOVED, f"Use the present path of the module in {old}."
            assert name.partition(".")[0] in import_module(module).__all__, f"`import *` lacks {old}."
            assert resolve_unwrapped(old) == resolve_unwrapped(current_path(old)), old
        else:
            assert import_module(old) is import_module(new), old
            assert not (ROOT / f"{old.replace('.', '/')}.py").exists(), f"The row of {old} hides a file."


def imported_by(file):
    for node in ast.walk(ast.parse(file.read_text("utf-8"))):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            yield node.module
            yield from (f"{node.module}{joint}{alias.name}" for alias in node.names for joint in ".:")


@pytest.mark.long
def test_the_packages_use_no_old_path_and_no_legacy_module():
    """Old methods and keywords need no test, because mypy does not know them."""
    old_paths = {old for old in MOVED if ":" not in old or current_path(old) != old}
    old_paths |= {f"{package}._legacy" for package in PACKAGES}
    files = (file for package in PACKAGES for file in (ROOT / package).rglob("*.py") if file.name != "_legacy.py")
    assert [(file.name, path) for file in files for path in imported_by(file) if path in old_paths] == []


@pytest.mark.long
def test_the_registries_load_no_legacy_module():
    code = "import sys; from handlers.registry import handlers; handlers(); print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", code], cwd=ROOT, text=True).split()
    assert "handlers.help_desk.tickets" in loaded
    assert [name for name in loaded if name.endswith("._legacy") and name.startswith(PACKAGES)] == []
