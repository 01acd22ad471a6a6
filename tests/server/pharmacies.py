"""The pharmacies of a test server. They keep their passwords, their SSH key and the server's host keys elsewhere."""

import re
from itertools import count

from tests.server.image import ROOT
from tests.server.machine import Server
from tests.server.pages import Passage

_KEY_LOGIN = "elm"
_SFTP = (
    "SSH_ASKPASS=./askpass SSH_ASKPASS_REQUIRE=force sftp -o BatchMode=no -o NumberOfPasswordPrompts=1 "
    "-o StrictHostKeyChecking=yes -o UserKnownHostsFile=known_hosts"
)


class Pharmacies:
    """The logins that the operator has given out."""

    def __init__(self, server: Server) -> None:
        self.server = server
        self.passwords: dict[str, str] = {}
        self._file_numbers = count(1)

    def set_up(self, senders_page: Passage, sftp_page: Passage) -> None:
        """Add one login that uses a password, and one that uses a key."""
        (self._add_command,) = senders_page.section("Give it a login").lines()
        self.add("main-street")
        self.add(_KEY_LOGIN)
        run = self.server.run
        public_key = run("ssh-keygen -q -t ed25519 -N '' -f key", "cat key.pub").strip()
        self._private_key = run("cat key")
        entry = re.search(r"^\[sftp_clients.*?(?=^```)", sftp_page.text, re.MULTILINE | re.DOTALL)[0]
        entry = entry.replace("ITS RABBITMQ PASSWORD", self.passwords[_KEY_LOGIN]).replace("ssh-rsa AAAA…", public_key)
        run("cat >>/etc/pmp-sftp/sftp.toml && systemctl restart pmp@sftp", typed=entry)
        self._known_hosts = run("ssh-keyscan 127.0.0.1 2>/dev/null")

    def add(self, name: str) -> None:
        self._keep_password(name, self._add_command.replace("main-street", name))

    def change_password(self, name: str) -> None:
        self._keep_password(name, f"pmp publishers password {name} --why Lost")

    def _keep_password(self, name: str, command: str) -> None:
        self.passwords[name] = re.search(r"Password: (\w+)", self.server.run(command))[1]

    def can_upload(self, name: str, password: str) -> bool:
        """Upload a new file. The login with a key does not use its password."""
        sample = (ROOT / "messages/samples/dispensation.file_submitted.dat").read_text()
        files = {
            "upload.dat": sample.replace("SAMPLE-1", f"UPLOAD-{next(self._file_numbers)}"),
            "known_hosts": self._known_hosts,
            "key": self._private_key,
            "askpass": f"#!/bin/sh\necho {password}\n",
        }
        for file, text in files.items():
            self.server.run(f"cat >{file}; chmod 700 {file}", typed=text)
        method = "publickey -i key" if name == _KEY_LOGIN else "password"
        command = f"{_SFTP} -o PreferredAuthentications={method} -b - {name}@127.0.0.1"
        return self.server.attempt(command, typed="put upload.dat CT/upload.dat\n").returncode == 0

    def report(self) -> None:
        """Check that each login's upload is accepted by the workers."""
        for name, password in self.passwords.items():
            began_at = self.server.run("date --utc +%FT%T.%6NZ").strip()
            assert self.can_upload(name, password), f"{name} cannot upload a file."
            self.server.wait_for(f"pmp messages --sender {name} --state done --since {began_at} | grep file_submitted")
