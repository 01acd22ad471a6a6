"""The servers of the cluster, set up as ``docs/operations/high-availability.md`` says."""

import os
import shutil
import subprocess
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import asyncpg

from tests.cluster.machines import DISK, Machine

PASSWORD = "only-for-this-test"
AWAY = (OSError, TimeoutError, asyncpg.PostgresError, asyncpg.InterfaceError, asyncpg.InternalClientError)
OPERATIONS = Path(__file__).parents[2] / "docs" / "operations" / "high-availability.md"
_FIRST_USER = f"default_vhost = pmp\ndefault_user = pmp\ndefault_pass = {PASSWORD}\ndisk_free_limit.absolute = 50MB\n"


def documented(file: str) -> str:
    """Return the content of a configuration file as the guide shows it."""
    return OPERATIONS.read_text().partition(f"```\n# {file}\n")[2].partition("```")[0]


@dataclass(frozen=True, slots=True)
class RabbitMQ:
    """One of three nodes. The unpacked server is in the folder ``root``."""

    machine: Machine
    root: Path

    def start(self) -> None:
        """Start the node. It joins the others, or comes back to them."""
        folder = DISK / self.machine.name
        if not folder.exists():
            folder.mkdir()
            (folder / ".erlang.cookie").write_text(PASSWORD)
            (folder / ".erlang.cookie").chmod(0o400)
            (folder / "rabbitmq.conf").write_text(documented("/etc/rabbitmq/rabbitmq.conf") + _FIRST_USER)
            (folder / "plugins").write_text("[rabbitmq_management].")
        (sbin,) = self.root.glob("usr/lib/rabbitmq/lib/rabbitmq_server-*/sbin")
        self.machine.launch(str(sbin / "rabbitmq-server"), log=self.machine.name, variables=self._variables(folder))

    def _variables(self, folder: Path) -> Mapping[str, str]:
        return {
            "HOME": str(folder),
            "PATH": f"{self.root}/usr/lib/erlang/bin:{os.environ['PATH']}",
            "RABBITMQ_NODENAME": f"rabbit@{self.machine.name}",
            "RABBITMQ_CONF_ENV_FILE": "/dev/null",
            "RABBITMQ_CONFIG_FILE": str(folder / "rabbitmq.conf"),
            "RABBITMQ_ENABLED_PLUGINS_FILE": str(folder / "plugins"),
            "RABBITMQ_MNESIA_BASE": str(folder / "data"),
            "RABBITMQ_LOGS": "-",
            "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": "+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none",
        }


@dataclass(frozen=True, slots=True)
class PostgreSQL:
    """The primary or the standby."""

    machine: Machine

    @property
    def _folder(self) -> Path:
        return DISK / self.machine.name

    def start(self) -> None:
        """Start the server with its data."""
        files = ["-D", f"{self._folder}/data", "-c", f"config_file={self._folder}/postgresql.conf"]
        self.machine.launch(*_as_postgres("postgres", *files), log=self.machine.name)

    def create(self, standby: str) -> None:
        """Make an empty database. Each commit waits until this standby has it."""
        self._configure(standby)
        password = self._folder / "password"
        password.write_text(PASSWORD)
        made = ["initdb", "--username=postgres", f"--pwfile={password}", "--auth=scram-sha-256", "--no-instructions"]
        self._run(*made, "--encoding=UTF8", "--locale=C.UTF-8", "-D", f"{self._folder}/data")

    def copy_from(self, primary: str) -> None:
        """Throw away the data, and become the standby of this primary."""
        self._configure("")
        shutil.rmtree(self._folder / "data", ignore_errors=True)
        copy = ["pg_basebackup", f"--host={primary}", "--username=replicator", "--write-recovery-conf"]
        self._run(*copy, "--checkpoint=fast", "-D", f"{self._folder}/data")

    def promote(self) -> None:
        """Make the standby the primary."""
        self._run("pg_ctl", "promote", "-D", f"{self._folder}/data")

    def _configure(self, standby: str) -> None:
        self._folder.mkdir(exist_ok=True)
        shutil.chown(self._folder, "postgres")
        conf = documented("/etc/postgresql/15/main/conf.d/pmp.conf").replace("'db2'", f"'{standby}'")
        own = f"unix_socket_directories = ''\nhba_file = '{self._folder}/pg_hba.conf'\n"
        (self._folder / "postgresql.conf").write_text(conf.replace("'db1'", f"'{self.machine.name}'") + own)
        (self._folder / "pg_hba.conf").write_text(documented("/etc/postgresql/15/main/pg_hba.conf"))

    def _run(self, *argv: str) -> None:
        variables = os.environ | {"PGPASSWORD": PASSWORD}
        subprocess.run(self.machine.command(*_as_postgres(*argv)), env=variables, check=True, stdout=subprocess.PIPE)


def _as_postgres(program: str, *argv: str) -> list[str]:
    """Return the command that runs a program of the newest installed PostgreSQL as its user."""
    found = sorted(Path("/usr/lib/postgresql").glob(f"*/bin/{program}"))
    if not found:
        raise SystemExit("make cluster needs Debian's package postgresql.")
    return ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups", str(found[-1]), *argv]


def address(user: str, *hosts: str, database: str = "pmp") -> str:
    """Return the address of the database on these hosts, or by default wherever the primary is."""
    place = ",".join(hosts) or "db1,db2"
    return f"postgresql://{user}:{PASSWORD}@{place}/{database}?target_session_attrs=read-write"


@asynccontextmanager
async def primary(database: str = "pmp") -> AsyncIterator[asyncpg.Connection[Any]]:
    """Connect to the primary as its administrator. A machine without power gets only two seconds."""
    for host in ("db2", "db1"):
        with suppress(*AWAY):
            connection = await asyncpg.connect(address("postgres", host, database=database), timeout=2)
            break
    else:
        raise ConnectionError("No PostgreSQL accepts writes.")
    try:
        yield connection
    finally:
        connection.terminate()
