"""Say how to get a RabbitMQ on this operating system, when no private one can be started."""

import json
import platform
import shlex
import sys
from contextlib import suppress

from handlers.program.publishers import build_full_permissions

_RETRY_HINT = "Then repeat this command."
_DOCKER_HINT = "Alternatively, start Docker, or set PMP_AMQP_URL and PMP_MANAGEMENT_URL to an existing RabbitMQ server."
_INSTALL_BY_LINUX = {
    "debian": "Connect this machine to its package mirror; root access is not required. If there is no network, ask the "
    "system administrator to run `apt-get install rabbitmq-server` with a local copy of the packages.",
    "rhel": "Install rabbitmq-server as described at https://www.rabbitmq.com/docs/install-rpm (RPM-based Linux).",
    "fedora": "Run `sudo dnf install rabbitmq-server util-linux`.",
    "arch": "Run `sudo pacman -S rabbitmq`.",
    "suse": "Run `sudo zypper install rabbitmq-server rabbitmq-server-plugins`.",
}
_INSTALL_ELSEWHERE = "Install RabbitMQ as described at https://www.rabbitmq.com/docs/platforms and start it."


def list_os_names() -> list[str]:
    """Return the name of this operating system. For Linux, the distribution and those that it is like come first."""
    with suppress(OSError):
        release = platform.freedesktop_os_release()
        return [release["ID"], *release.get("ID_LIKE", "").split(), sys.platform]
    return [sys.platform]


def explain_rabbitmq_install(names: list[str]) -> str:
    """Return what a person must do on the system with these names."""
    if "win32" in names:
        return (
            "PMP Workers requires Linux or macOS. Run `wsl --install -d Debian` in PowerShell. Then "
            "install and start PMP Workers inside Debian."
        )
    if "darwin" in names:
        return _add_broker_settings(
            "Start Docker Desktop. Or run `brew install rabbitmq && brew services start rabbitmq`."
        )
    for name in names:
        if name in _INSTALL_BY_LINUX:
            return f"{_INSTALL_BY_LINUX[name]} {_RETRY_HINT} {_DOCKER_HINT}"
    return _add_broker_settings(f"Start Docker. Or: {_INSTALL_ELSEWHERE}")


def _add_broker_settings(install: str) -> str:
    """Add the settings for a newly installed RabbitMQ, whose only user is guest."""
    variables = {
        "PMP_AMQP_URL": "amqp://guest:guest@127.0.0.1/",
        "PMP_MANAGEMENT_URL": "http://guest:guest@127.0.0.1:15672",
    } | {f"PMP_{name.upper()}": json.dumps(table) for name, table in build_full_permissions("guest").items()}
    commands = ["rabbitmq-plugins enable rabbitmq_management"]
    commands += [f"export {name}={shlex.quote(value)}" for name, value in variables.items()]
    return "\n  ".join([f"{install} Without Docker, also run:", *commands]) + f"\n{_RETRY_HINT}"
