"""Run Debian's Dovecot with one mailbox. Bubblewrap puts its programs at the paths that are compiled into them."""

import imaplib
import ssl
import subprocess
from contextlib import contextmanager

from tests.helpers.ports import free_port
from tests.helpers.servers import wait_until
from tests.helpers.tools import environment_with, unpacked

_CONFIGURATION = """
protocols = imap
base_dir = /tmp/run
state_dir = /tmp/state
log_path = /dev/stderr
mail_location = maildir:/tmp/mail
default_internal_user = nobody
default_internal_group = nogroup
default_login_user = nobody
ssl_cert = </site/certificate.pem
ssl_key = </site/key.pem
imap_capability = {capabilities}
passdb {{
  driver = static
  args = password=made-up
}}
userdb {{
  driver = static
  args = uid=nobody gid=nogroup home=/tmp
}}
service anvil {{
  chroot =
}}
service imap-login {{
  chroot =
  inet_listener imap {{
    port = 0
  }}
  inet_listener imaps {{
    address = 127.0.0.1
    port = {port}
  }}
}}
"""


@contextmanager
def dovecot_mailbox(folder, capabilities=""):
    """Provide a client with the inbox open, and the variables of the IMAP job. The folder must have a ``certificate``."""
    programs, port, log = unpacked("dovecot"), free_port(), folder / "dovecot.log"
    (folder / "dovecot.conf").write_text(_CONFIGURATION.format(port=port, capabilities=capabilities))
    command = ["bwrap", "--unshare-user", "--uid", "65534", "--gid", "65534", "--unshare-pid", "--die-with-parent"]
    command += ["--dev", "/dev", "--dir", "/tmp", "--ro-bind", programs / "usr", "/usr", "--ro-bind", folder, "/site"]
    for path in ("/lib", "/lib64", "/etc/passwd", "/etc/group", "/etc/hosts"):
        command += ["--ro-bind-try", path, path]
    command += ["/usr/sbin/dovecot", "-F", "-c", "/site/dovecot.conf"]
    with log.open("w") as output, subprocess.Popen(command, env=environment_with("bwrap"), stderr=output) as server:
        try:
            wait_until(lambda: "starting up" in log.read_text() or server.poll() is not None, "Dovecot starts")
            assert server.poll() is None, log.read_text()
            context = ssl.create_default_context(cafile=folder / "certificate.pem")
            with imaplib.IMAP4_SSL("127.0.0.1", port, ssl_context=context, timeout=30) as mailbox:
                mailbox.login("pmp", "made-up")
                mailbox.select("INBOX")
                yield (
                    mailbox,
                    {"IMAP_HOST": "127.0.0.1", "IMAP_PORT": str(port), "IMAP_USER": "pmp", "IMAP_PASSWORD": "made-up"},
                )
        finally:
            server.kill()


def list_uids(mailbox):
    """Return the numbers of the emails in the inbox, which count from 1 in the order of arrival."""
    mailbox.select("INBOX")
    return [int(uid) for uid in mailbox.uid("SEARCH", "ALL")[1][0].split()]
