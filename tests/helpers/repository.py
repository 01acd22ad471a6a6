"""Find the files of this repository."""

import subprocess
from pathlib import Path
from tempfile import TemporaryDirectory

ROOT = Path(__file__).parents[2]
FLOORS = ("frontends", "workers", "handlers", "store", "notifier", "messages")


def committed(*patterns: str, root: Path = ROOT) -> list[Path]:
    """The files that git knows, or would at the next commit."""
    with TemporaryDirectory() as empty_repository:
        git = ["git"]
        if not (root / ".git").exists():  # A source archive has no repository, but its .gitignore still applies.
            subprocess.run(["git", "init", "--quiet", "--bare", empty_repository], check=True)
            git += [f"--git-dir={empty_repository}", "--work-tree=."]
        command = [*git, "ls-files", "--cached", "--others", "--exclude-standard", *patterns]
        names = subprocess.check_output(command, cwd=root, text=True).splitlines()
    return [root / name for name in names if (root / name).is_file()]
