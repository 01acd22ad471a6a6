"""An installation with pip, outside the checkout and without our lock file, does the main job.

These variables select other installations for a release:

- ``INSTALL_VERSIONS=oldest`` installs the lower bounds in pyproject.toml instead of the newest allowed packages.
- ``INSTALL_PYTHON`` names another interpreter.
- ``INSTALL_URL`` replaces the wheel of this checkout, for example with a git URL.
"""

import os
import re
import shutil
import sys
import tomllib

import pytest
from packaging.requirements import Requirement

from tests.helpers.clock import find_zone_at_noon
from tests.helpers.first_history import Terminal, get_first_history
from tests.helpers.repository import ROOT
from tests.installations.reminders import get_review_reminder, wait_for_email
from tests.integration.local_site import variables_in

PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
EXTRAS = PROJECT["optional-dependencies"]
REQUIREMENTS = [Requirement(text) for group in (PROJECT["dependencies"], *EXTRAS.values()) for text in group]


def find_bounds(requirement):
    return {specifier.operator: specifier.version for specifier in requirement.specifier}


def install(folder):
    """Create a virtual environment with the project, its extras and the client. Return the folder of its programs."""
    run = Terminal([], ROOT, None)
    run(os.environ.get("INSTALL_PYTHON", sys.executable), "-m", "venv", "--without-pip", folder / "venv")
    run(sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", folder)
    (wheel,) = folder.glob("*.whl")
    packages = [f"pmp[{','.join(EXTRAS)}] @ {os.environ.get('INSTALL_URL', wheel.as_uri())}", ROOT / "client"]
    if os.environ.get("INSTALL_VERSIONS") == "oldest":
        packages += [f"{requirement.name}=={find_bounds(requirement)['>=']}" for requirement in REQUIREMENTS]
    run(sys.executable, "-m", "pip", "--python", folder / "venv/bin/python", "install", "--no-compile", *packages)
    return folder / "venv/bin"


def test_only_packages_whose_every_release_matters_have_no_upper_bound():
    unbounded = {requirement.name for requirement in REQUIREMENTS if "<" not in find_bounds(requirement)}
    assert unbounded == {"argon2-cffi", "cryptography", "tzdata"}


@pytest.mark.release
@pytest.mark.server
def test_four_families_of_messages_lead_to_their_emails_and_both_reminders_are_sent(tmp_path):
    """The site starts its own broker. The user's cache is the checkout's, so that RabbitMQ is not downloaded again."""
    programs, zone = install(tmp_path), find_zone_at_noon()
    cache, desk, mail_folder = tmp_path / "cache", tmp_path / "desk", tmp_path / "desk/.local/mail"
    for folder in (cache, ROOT / ".cache"):
        folder.mkdir(exist_ok=True)
    (cache / "pmp").symlink_to(ROOT / ".cache")
    shutil.copytree(ROOT / "examples", desk, ignore=shutil.ignore_patterns("node_modules"))
    variables = {name: value for name, value in os.environ.items() if not name.startswith(("PMP_", "PYTHON"))}
    variables |= {"XDG_CACHE_HOME": str(cache), "PMP_PRIVATE_RABBITMQ": "", "PMP_PROGRAMME__TIME_ZONE": zone}
    pmp = Terminal([programs / "pmp"], desk, variables)

    with pmp.running("up") as output:
        assert "warning" not in output.lower()
        wait_for_email(mail_folder, "account.password_expiring", "pharmacist@example.org")
        python = Terminal([programs / "python"], desk, variables | variables_in(desk / ".local/env"))
        (applicant,) = re.findall(r"Signed in as (\S+)", python("register_and_approve.py"))
        wait_for_email(mail_folder, "registration.received", applicant)
        wait_for_email(mail_folder, "registration.approved", applicant)
        python("open_ticket.py")
        wait_for_email(mail_folder, "ticket.opened", "bo@example.org")
        get_first_history(pmp, mail_folder)
        get_review_reminder(pmp, mail_folder, zone)
