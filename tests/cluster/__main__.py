"""Run PMP Workers on seven machines and break some of them: ``make cluster``.

It needs root, and Debian's packages iproute2, postgresql, vde-switch and vde-wirefilter.

The machines are network namespaces. All of them, their files and their processes vanish with this process, however it ends.
"""

import os
import shutil
import subprocess
import sys
from pathlib import Path

UNPACK = Path(__file__).parents[2] / "deploy" / "unpack-debian"


def main() -> None:
    """Unpack RabbitMQ 4. Then go on as the first process of new namespaces, which have no way out."""
    if os.geteuid() or not all(map(shutil.which, ("ip", "vde_switch", "wirefilter"))):
        raise SystemExit("Run this as root, after `apt-get install iproute2 postgresql vde-switch vde-wirefilter`.")
    suite = os.environ.get("PMP_PRIVATE_RABBITMQ", "sid")
    unpacked = subprocess.run(
        [UNPACK, f"rabbitmq-{suite}", "rabbitmq-server", "", suite], check=True, stdout=subprocess.PIPE, text=True
    )
    spaces = ["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
    inside = [sys.executable, "-m", "tests.cluster.scenario", unpacked.stdout.strip(), *sys.argv[1:]]
    os.execvp("unshare", ["unshare", *spaces, *inside])


if __name__ == "__main__":
    main()
