"""Follow the operators' pages on two Debian servers: ``make test-server``.

It needs root, micromamba, and Debian's packages debootstrap and systemd-container. It tests the bundle of a commit, not
uncommitted changes.
"""

import argparse
import os
import shutil
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from tests.server.documents import lose_copied_file, open_document, upload_document
from tests.server.image import build_bundle, prepare_debian
from tests.server.later_years import move_and_go_back, move_to_postgres, rebuild_server, replace_broker
from tests.server.machine import new_server, own_control_group
from tests.server.procedures import Operator

PREVIOUS_RELEASE = "383b42e95"  # 0.18.0
Procedures = dict[str, Callable[[], None]]


def list_procedures_of_new_site(operator: Operator, bundle: Path, debian: Path) -> Procedures:
    operator.server.umask = "027"
    return {
        "install with SQLite under umask 027": partial(operator.install, bundle, with_postgres=False),
        "list the waiting uploads": operator.list_waiting_uploads,
        "back up and restore": operator.restore,
        "reboot": operator.reboot,
        "check the health as a monitoring user": operator.monitor,
        "read a bounce from Postfix": operator.read_bounce,
        "move to PostgreSQL and go back": partial(move_and_go_back, operator),
        "move to PostgreSQL and restore its first backup": partial(move_to_postgres, operator),
        "rebuild the server": partial(rebuild_server, operator),
    }


def list_procedures_of_upgraded_site(operator: Operator, bundle: Path, debian: Path) -> Procedures:
    previous_bundle = build_bundle(debian, PREVIOUS_RELEASE)
    return {
        "install the previous release with PostgreSQL": partial(operator.install, previous_bundle, with_postgres=True),
        "install a login for the license import": operator.add_license_importer,
        "upload a document to the installed release": partial(upload_document, operator),
        "upgrade": partial(operator.upgrade, bundle),
        "open the document after the upgrade": partial(open_document, operator),
        "roll back": operator.roll_back,
        "upgrade again": partial(operator.upgrade, bundle),
        "lose the portal's file after the upgrade": partial(lose_copied_file, operator),
        "back up and restore": operator.restore,
        "open the document from the database after the upgrade": partial(open_document, operator),
        "reboot": operator.reboot,
        "replace RabbitMQ": partial(replace_broker, operator),
    }


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.server", description=__doc__)
    parser.add_argument("--commit", default="HEAD", help="the commit whose bundle and manual are tested")
    parser.add_argument("--only", choices=("new", "upgraded"), help="test only one of the two sites")
    parser.add_argument(
        "--procedure",
        action="append",
        help="after the installation, follow only the procedures with this in their title",
    )
    arguments = parser.parse_args()
    if os.geteuid() or not all(map(shutil.which, ("debootstrap", "systemd-nspawn", "micromamba"))):
        raise SystemExit("Run this as root, with micromamba, after `apt-get install debootstrap systemd-container`.")

    with own_control_group():
        debian = prepare_debian()
        bundle = build_bundle(debian, arguments.commit)
        sites = {"new": list_procedures_of_new_site, "upgraded": list_procedures_of_upgraded_site}
        for site in [arguments.only] if arguments.only else sites:
            with new_server(debian) as server:
                operator = Operator(server)
                for title, follow in sites[site](operator, bundle, debian).items():
                    if arguments.procedure and not any(word in title for word in ("install", *arguments.procedure)):
                        continue
                    print(f"{site} site: {title} ... ", end="", flush=True)
                    began = time.monotonic()
                    follow()
                    operator.check_site()
                    print(f"passed in {time.monotonic() - began:.0f} s", flush=True)


if __name__ == "__main__":
    main()
