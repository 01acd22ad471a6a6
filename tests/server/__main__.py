"""Follow the operators' pages on two Debian servers: ``make test-server``.

It needs root, and Debian's packages debootstrap and systemd-container. It tests the bundle of a commit, not uncommitted changes.
"""

from __future__ import annotations

import argparse
import os
import shutil
from collections.abc import Callable
from functools import partial
from pathlib import Path

from tests.server.image import build_bundle, prepare_debian
from tests.server.machine import new_server, own_control_group
from tests.server.procedures import Operator

PREVIOUS_RELEASE = "024839ec"  # 0.6.0
Procedures = dict[str, Callable[[], None]]


def list_procedures_of_new_site(operator: Operator, bundle: Path) -> Procedures:
    operator.server.umask = "027"
    return {
        "install with SQLite under umask 027": partial(operator.install, bundle, with_postgres=False),
        "list the waiting uploads": operator.list_waiting_uploads,
        "back up and restore": operator.restore,
        "reboot": operator.reboot,
        "check the health as a monitoring user": operator.monitor,
        "read a bounce from Postfix": operator.read_bounce,
    }


def list_procedures_of_upgraded_site(operator: Operator, bundle: Path, previous_bundle: Path) -> Procedures:
    return {
        "install the previous release with PostgreSQL": partial(operator.install, previous_bundle, with_postgres=True),
        "upgrade": partial(operator.upgrade, bundle),
        "roll back": operator.roll_back,
        "upgrade again": partial(operator.upgrade, bundle),
        "back up and restore": operator.restore,
        "reboot": operator.reboot,
    }


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.server", description=__doc__)
    parser.add_argument("--commit", default="HEAD", help="the commit whose bundle and manual are tested")
    parser.add_argument("--only", choices=("new", "upgraded"), help="test only one of the two sites")
    arguments = parser.parse_args()
    if os.geteuid() or not all(map(shutil.which, ("debootstrap", "systemd-nspawn"))):
        raise SystemExit("Run this as root, after `apt-get install debootstrap systemd-container`.")

    with own_control_group():
        debian = prepare_debian()
        bundle = build_bundle(debian, arguments.commit)
        sites = {
            "new": list_procedures_of_new_site,
            "upgraded": partial(
                list_procedures_of_upgraded_site, previous_bundle=build_bundle(debian, PREVIOUS_RELEASE)
            ),
        }
        for site in [arguments.only] if arguments.only else sites:
            with new_server(debian) as server:
                operator = Operator(server)
                for title, follow in sites[site](operator, bundle).items():
                    print(f"{site} site: {title} ... ", end="", flush=True)
                    follow()
                    operator.check_site()
                    print("passed", flush=True)


if __name__ == "__main__":
    main()
