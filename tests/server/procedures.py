"""Follow the procedures of the manual that came with a bundle, and check the site after each."""

import json
import re
import shutil
import zipfile
from itertools import count
from pathlib import Path
from uuid import uuid4

from tests.server.image import ROOT
from tests.server.machine import Server
from tests.server.pages import Passage
from tests.server.pharmacies import Pharmacies

PASSWORD = "madeUpPassword1"
_SETTINGS = "/etc/pmp/pmp.toml"
DESK = "/srv/desk"
"""A folder that everyone can read."""
_SERVICES = ("pmp@run", "pmp@portal", "pmp@sftp")
_AGE_JOURNAL = f"""
import asyncio, aio_pika
async def main():
    async with await aio_pika.connect("amqp://pmp:{PASSWORD}@127.0.0.1/pmp") as connection:
        exchange = (await connection.channel()).default_exchange
        for _ in range(50):
            await asyncio.gather(*(exchange.publish(aio_pika.Message(b""), "pmp.journal") for _ in range(100)))
asyncio.run(main())
"""


class Operator:
    """The person who runs a site."""

    def __init__(self, server: Server) -> None:
        self.server = server
        self.has_postgres = False
        self._has_license_importer = False
        self._ticket_numbers = count(1)
        self._tickets: list[str] = []
        server.placeholders = {"ANOTHER-PASSWORD": PASSWORD, "PASSWORD": PASSWORD}
        self.pharmacies = Pharmacies(server)

    def page(self, name: str) -> Passage:
        return Passage((self._bundle / "docs/operations" / f"{name}.md").read_text())

    def read_sample(self, kind: str) -> dict[str, object]:
        return json.loads((self._bundle / f"messages/samples/{kind}.json").read_text())

    def unpack_and_install(self, archive: Path) -> None:
        self.archive = archive
        self.server.run(f"install -d -m 755 {DESK}")
        self.version = archive.name.removeprefix("pmp-").removesuffix(".tar.gz")
        self._bundle = self.server.folder / "root" / f"pmp-{self.version}"
        shutil.copy(archive, self._bundle.parent)
        self.server.run(f"tar -xzf {archive.name}")  # The instructions are in the archive.
        self.server.run(*self.page("install").section("Steps").step(2).lines())
        assert self.server.run("pmp --version").strip() == self.version

    def install(self, archive: Path, *, with_postgres: bool) -> None:
        self.unpack_and_install(archive)
        run, steps = self.server.run, self.page("install").section("Steps")
        run(*steps.step(3).lines())
        self.server.edit(_SETTINGS, {"CHANGE-ME": PASSWORD})
        # Without a mail server, emails would wait and raise an alert. The previous release has this line as a comment.
        self.server.edit(_SETTINGS, {'transport = "smtp"': 'transport = "folder"'})
        if with_postgres:
            self.create_postgres_database()
            self.switch_database()
        declare, *start = steps.step(5).lines()
        run(steps.step(4).inline("pmp settings"), declare)
        run("/opt/pmp/current/bin/python -", typed=_AGE_JOURNAL)
        run(*start)
        self._serve_drug_directory()
        run(*steps.step(6).lines())
        self._add_pharmacy(steps.step(7))
        self._set_up_portal()
        self._set_up_sftp()
        self.pharmacies.set_up(self.page("senders"), self.page("sftp"))

    def create_postgres_database(self) -> None:
        commands = self.page("install").section("Use PostgreSQL").lines()
        self.server.run(*commands, user="postgres", typed=f"{PASSWORD}\n" * 2)

    def switch_database(self) -> None:
        """Change the setting from SQLite to PostgreSQL, or back."""
        file, url = '\nstore = "/var/lib/pmp/pmp.db"', f'\nstore = "postgresql://pmp:{PASSWORD}@127.0.0.1/pmp"'
        self.server.edit(_SETTINGS, {url: file} if self.has_postgres else {file: url})
        self.has_postgres = not self.has_postgres

    def _serve_drug_directory(self) -> None:
        """Stand in for the FDA's server."""
        archives = {"ndctext.zip": "", "ndc_unfinished.zip": "unfinished_"}
        for name, prefix in archives.items():
            with zipfile.ZipFile(self.server.folder / DESK[1:] / name, "w") as archive:
                for table in ("product", "package"):
                    archive.write(ROOT / "tests/clinical/fda" / f"{prefix}{table}.txt", f"{prefix}{table}.txt")
        self.server.run(f"systemd-run python3 -m http.server --bind 127.0.0.1 --directory {DESK} 8000")
        self.server.wait_for("curl --silent 127.0.0.1:8000")
        self.server.edit(
            _SETTINGS, {"\nstore = ": '\ndrug_directory_url = "http://127.0.0.1:8000/ndctext.zip"\nstore = '}
        )

    def _add_pharmacy(self, step: Passage) -> None:
        samples = self._bundle / "messages/samples"
        pharmacy = json.loads((samples / "dispenser.registered.json").read_text())
        self.server.write(f"{DESK}/pharmacy.json", json.dumps(pharmacy | {"is_new": True, "submitters": ["pmp"]}))
        self.server.write(f"{DESK}/first.dat", (samples / "dispensation.file_submitted.dat").read_text())
        self.server.run(*(f"cd {DESK}; {line}" for line in step.lines()))

    def _set_up_portal(self) -> None:
        steps = self.page("portal").section("Set it up on a server")
        self.server.run(*steps.step(1).lines())
        groups = '["applicants", "account_holders", "supervisors", "administrators"]'
        self.server.edit(
            _SETTINGS,
            {
                "[publishers]\n": "[publishers]\npmp-portal = []\n",
                "[speaks_for]\n": f"[speaks_for]\npmp-portal = {groups}\n",
            },
        )
        self._list_portal_messages()
        self._import_permissions()
        self.server.run("systemctl restart pmp@run")
        key = self.server.run(steps.step(3).inline("pmp keys public")).strip()
        self.server.edit("/etc/pmp-portal/portal.toml", {"CHANGE-ME": PASSWORD, '_key = ""': f'_key = "{key}"'})
        self.server.run(*steps.step(3).lines())

    def _choose_transport(self, transport: str) -> None:
        present = re.search(r'\n(# )?transport = ".*"', self.server.run(f"cat {_SETTINGS}"))[0]
        self.server.edit(_SETTINGS, {present: f'\ntransport = "{transport}"'})

    def _list_portal_messages(self) -> None:
        kinds = re.findall(r"\w+\.\w+", self.server.run("pmp portal --kinds"))
        present = re.search(r"\npmp-portal = .*", self.server.run(f"cat {_SETTINGS}"))[0]
        self.server.edit(_SETTINGS, {present: f"\npmp-portal = {json.dumps(kinds)}"})

    def _import_permissions(self) -> None:
        lines = self.page("install").section("Steps").step(5).lines()
        self.server.run(*(line for line in lines if "permissions" in line))

    def _set_up_sftp(self) -> None:
        steps = self.page("sftp").section("Set it up on a server")
        self.server.run(*steps.step(1).lines())
        self.server.edit(_SETTINGS, {"[publishers]\n": '[publishers]\npmp-sftp = ["dispensation.uploads_delayed"]\n'})
        self._import_permissions()
        self.server.run("systemctl restart pmp@run")
        self.server.edit("/etc/pmp-sftp/sftp.toml", {"CHANGE-ME": PASSWORD})
        self.server.run(*steps.step(2).lines("systemctl"))
        self.server.wait_for(*steps.step(2).lines("journalctl"))

    def add_license_importer(self) -> None:
        """Give the weekly license import a login of its own, with the permissions that the installed release generates."""
        self.server.run(f"rabbitmqctl add_user licensing {PASSWORD}")
        self.server.edit(_SETTINGS, {"[publishers]\n": '[publishers]\nlicensing = ["import.*"]\n'})
        self._import_permissions()
        self.server.run("systemctl restart pmp@run")
        self.server.write(
            f"{DESK}/licenses.csv", "csp_number,name,status,expires_on\nCSP.0012345,Kim Park,active,2039-02-28\n"
        )
        self.server.run(f"chown pmp {DESK}")
        self._has_license_importer = True

    def _import_licenses(self) -> None:
        login = f"PMP_AMQP_URL=amqp://licensing:{PASSWORD}@127.0.0.1/pmp"
        self.server.run(
            f"{login} pmp import licenses {DESK}/licenses.csv --as-of $(date -d yesterday +%F) --why Weekly"
        )
        self.server.run("pmp messages --sender licensing --state done | grep import.licenses")

    def list_waiting_uploads(self) -> None:
        self.server.run(*self.page("sftp").section("Files that wait").lines())

    def back_up(self) -> None:
        section = self.page("backup").section("Back up")
        if self.has_postgres:
            self.backup = "/var/lib/postgresql/pmp.dump"
            self.server.run(f"{section.inline('pg_dump')} pmp >{self.backup}", user="postgres")
            self.server.run(section.inline("pmp backup --taken"))
        else:
            printed = self.server.run(section.inline("pmp backup FILE").replace("FILE", f"{uuid4().hex}.db"))
            self.backup = re.search(r"Copied to (\S+)", printed)[1]

    def back_up_settings(self) -> None:
        self.server.run(*self.page("backup").section("Back up").lines("(umask"))

    def restore(self) -> None:
        """Lose the database after a ticket that the backup lacks."""
        self.back_up()
        self.open_ticket()
        run, steps = self.server.run, self.page("backup").section("Restore")
        run(steps.step(1).inline("systemctl"))
        assert "\nactive" not in "\n" + self.server.attempt(f"systemctl is-active {' '.join(_SERVICES)}").stdout
        assert "\npmp\t" not in run(steps.step(1).inline("rabbitmqctl"))
        self._remove_database()
        self.load_backup()
        run(steps.step(3).inline("pmp recover"), steps.step(4).inline("pmp doctor"), steps.step(5).inline("systemctl"))
        run(*steps.step(6).lines(), steps.step(7).inline("pmp prove"))

    def _remove_database(self) -> None:
        run = self.server.run
        if self.has_postgres:
            assert not run(*self.page("backup").section("Restore").step(1).lines("psql"), user="postgres").strip()
            create = self.page("install").section("Use PostgreSQL").lines("createdb")
            run("dropdb pmp", *create, user="postgres")
        else:
            run("rm /var/lib/pmp/pmp.db*")

    def load_backup(self) -> None:
        step = self.page("backup").section("Restore").step(2)
        command, user = ("pg_restore", "postgres") if self.has_postgres else ("install", "root")
        self.server.run(step.inline(command).replace("BACKUP", self.backup), user=user)

    def upgrade(self, archive: Path) -> None:
        self.back_up()
        self.backup_before_upgrade = f"{self.backup}.before"
        self.server.run(f"cp -a {self.backup} {self.backup_before_upgrade}")
        self.previous_version = self.version
        self.unpack_and_install(archive)
        run, steps = self.server.run, self.page("upgrade")
        run(*steps.step(1).lines())
        self._choose_transport("folder")
        assert "PMP_TRANSPORT is not set" not in run(f"{steps.step(2).inline('pmp settings')} 2>&1")
        run(steps.step(3).inline("systemctl"))
        run(*map(steps.step(4).inline, ("pmp migrate", "pmp topology", "pmp doctor")))
        self._list_portal_messages()
        run(*steps.step(5).lines(), steps.step(6).inline("systemctl"))
        assert self.version in run(steps.step(6).inline("pmp status"))
        self.back_up()
        run(steps.step(7).inline("pmp prove"))

    def roll_back(self) -> None:
        """Go back to the backup from before the upgrade. The ticket that was opened since then must survive."""
        run, steps = self.server.run, self.page("upgrade").section("Roll back")
        run(self.page("upgrade").step(3).inline("systemctl"))
        changelog = Passage((self._bundle / "CHANGELOG.md").read_text())
        rollback = changelog.section(f"Rolling back to {self.previous_version}")
        if "\n    " in rollback.text:  # Only a release that adds a message type has commands of its own.
            run(*rollback.lines())
        for file in (_SETTINGS, "/etc/pmp-portal/portal.toml", "/etc/pmp-sftp/sftp.toml"):
            run(f"sed -i '1i setting_of_a_later_release = true' {file}")
        run(*(line.replace("VERSION", self.previous_version) for line in steps.step(1).lines()))
        self.version = self.previous_version
        refusal = self.server.attempt("pmp outbox list")
        assert refusal.returncode == 78, f"The previous release opened the upgraded database:\n{refusal.stdout}"
        self._remove_database()
        self.backup = self.backup_before_upgrade
        self.load_backup()
        recovery = self.server.attempt(steps.step(3).inline("pmp recover"))
        assert recovery.returncode == 1, recovery.stdout
        run(steps.step(3).inline("pmp recover --checked"), *map(steps.step(4).inline, ("pmp topology", "pmp doctor")))
        run(*self.page("upgrade").step(5).lines(), steps.step(5).inline("systemctl"))
        run(*self.page("backup").section("Restore").step(6).lines())
        self.back_up()
        run(steps.step(7).inline("pmp prove"))

    def reboot(self) -> None:
        self.server.power_off()
        self.server.boot()

    def monitor(self) -> None:
        section = self.page("monitoring").section("Nagios")
        self.server.run("useradd --system nagios")
        assert self.server.attempt("pmp health", user="nagios").returncode == 77
        self.server.write("/etc/sudoers.d/pmp", "\n".join([*section.lines(), ""]))
        check = section.inline("sudo")
        self.server.wait_for(check, user="nagios")
        assert self.server.attempt(check.replace("health", "settings"), user="nagios").returncode == 1

    def read_bounce(self) -> None:
        """Write to a mailbox that does not exist. Postfix accepts the email, and bounces it afterward."""
        run, section = self.server.run, self.page("mail").section("Bounces")
        run("postconf -e 'mydestination = pmp.example.org' 'local_recipient_maps ='", "systemctl restart postfix")
        self._choose_transport("smtp")
        run(
            "systemctl restart pmp@run", *section.lines("echo"), *section.lines("newaliases"), *section.lines("install")
        )
        (cron_line,) = section.lines("*")
        self.server.write("/etc/cron.d/pmp", f"{cron_line}\n")
        self.open_ticket(requester_email="gone@pmp.example.org")
        self.server.wait_for("pmp mail stopped | grep gone@pmp.example.org")

    def open_ticket(self, **fields: str) -> None:
        self._tickets.append(f"server-{next(self._ticket_numbers)}")
        reply = self._publish_ticket(self._tickets[-1], **fields)
        assert "accepted" in reply.lower(), reply

    def _publish_ticket(self, ticket_id: str, **fields: str) -> str:
        ticket = self.read_sample("ticket.opened")
        self.server.write(f"{DESK}/ticket.json", json.dumps(ticket | {"ticket_id": ticket_id} | fields))
        return self.server.attempt(f"pmp publish ticket.opened {DESK}/ticket.json --wait").stdout

    def check_site(self) -> None:
        """Check that every service runs, that the last ticket is still there, and that a new one is accepted."""
        run = self.server.run
        run(*(f"systemctl is-enabled {service} && systemctl is-active {service}" for service in _SERVICES))
        assert self.version in run("pmp status --all")
        run("curl --fail --silent --header 'Host: pmp.example.org' 127.0.0.1:8480/privacy", "ssh-keyscan 127.0.0.1")
        if self._tickets:
            assert "ticket_exists" in self._publish_ticket(self._tickets[-1])
        self.open_ticket()
        if self._has_license_importer:
            self._import_licenses()
