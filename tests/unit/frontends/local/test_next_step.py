"""Where no broker can be had, the error has the next step for that system."""

import platform
import subprocess
import sys

import pytest

from frontends.local import private
from frontends.local.next_step import explain_rabbitmq_install
from handlers.program.publishers import Publishers
from messages.errors import Misconfigured
from workers.settings import load_settings


def error_of_start():
    with pytest.raises(Misconfigured) as raised, private.run_private_server("private-rabbitmq", print):
        pass
    return str(raised.value)


@pytest.mark.parametrize(
    ("release", "step"),
    [
        ({"ID": "fedora"}, "dnf install rabbitmq-server"),
        ({"ID": "rocky", "ID_LIKE": "rhel centos fedora"}, "install-rpm"),
        ({"ID": "ubuntu", "ID_LIKE": "debian"}, "apt-get install rabbitmq-server"),
        ({"ID": "nixos"}, "export PMP_AMQP_URL="),
    ],
)
def test_a_linux_without_a_server(monkeypatch, release, step):
    monkeypatch.setenv("PMP_PRIVATE_RABBITMQ", "none")
    monkeypatch.setattr(platform, "freedesktop_os_release", lambda: release)
    assert step in error_of_start()


@pytest.mark.parametrize(("system", "step"), [("darwin", "brew install rabbitmq"), ("win32", "wsl --install")])
def test_a_system_without_the_tools_of_the_script(monkeypatch, tmp_path, system, step):
    """macOS has no setsid, and Windows no shell."""
    monkeypatch.setattr(private, "list_os_names", lambda: [system])
    monkeypatch.setattr(sys, "executable", str(tmp_path / "missing-tool"))
    if system == "win32":
        monkeypatch.setattr(private, "SHELL", tmp_path / "sh")
    assert step in error_of_start()


def test_the_printed_settings_let_the_user_send(monkeypatch):
    exports = [line for line in explain_rabbitmq_install(["darwin"]).splitlines() if line.strip().startswith("export ")]
    shown = subprocess.run(
        ["sh", "-c", "\n".join([*exports, "env"])], env={}, capture_output=True, text=True, check=True
    )
    for line in shown.stdout.splitlines():
        if line.startswith("PMP_"):
            monkeypatch.setenv(*line.split("=", 1))
    settings = load_settings()
    assert "dispensation.file_submitted" in Publishers(settings.publishers, settings.speaks_for).kinds_of("guest")
