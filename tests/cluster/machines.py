"""Machines on one machine: network namespaces on a bridge, each with its own address and host name."""

import os
import signal
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

DISK = Path("/mnt")
"""A memory disk that only these processes see. It keeps the data of a machine that lost its power."""
HERE = "10.77.0.1"
"""The address of the scenario itself. It is the portal and the mail server."""
ADDRESSES = {
    "mq1": "10.77.0.11", "mq2": "10.77.0.12", "mq3": "10.77.0.13",
    "db1": "10.77.0.21", "db2": "10.77.0.22",
    "app1": "10.77.0.31", "app2": "10.77.0.32",
}  # fmt: skip
_NOBODY = "02:00:00:00:00:01"
_AS_HOST = 'hostname "$0" && exec "$@"'


def run(command: str) -> str:
    """Run a command without quotes, and return its output."""
    return subprocess.run(command.split(), check=True, stdout=subprocess.PIPE, text=True).stdout


@dataclass(slots=True)
class Machine:
    """A machine of the cluster."""

    name: str
    is_slow: bool = field(default=False, init=False)

    def __post_init__(self) -> None:
        """Plug the machine into the bridge."""
        for command in (
            f"ip netns add {self.name}",
            f"ip link add {self.name} type veth peer name eth0 netns {self.name}",
            f"ip link set {self.name} master bridge up",
            f"ip -n {self.name} address add {ADDRESSES[self.name]}/24 dev eth0",
            f"ip -n {self.name} link set eth0 up",
            f"ip -n {self.name} link set lo up",
        ):
            run(command)

    def command(self, *argv: str) -> list[str]:
        """Return the command that runs there."""
        return ["ip", "netns", "exec", self.name, "unshare", "--uts", "sh", "-c", _AS_HOST, self.name, *argv]

    def launch(self, *argv: str, log: str, variables: Mapping[str, str] | None = None) -> subprocess.Popen[bytes]:
        """Start a process there."""
        with (DISK / f"{log}.log").open("ab") as file:
            return subprocess.Popen(
                self.command(*argv),
                env=os.environ | (variables or {}),
                stdout=file,
                stderr=file,
                start_new_session=True,
            )

    def cut(self) -> None:
        """Unplug the machine. No connection ends: packets get no answer."""
        run(f"ip link set {self.name} nomaster")

    def heal(self) -> None:
        """Plug it in again, at full speed."""
        run(f"ip link set {self.name} master bridge")

    def never_forget(self, other: Machine) -> None:
        """Keep sending to a machine that is off, as through a firewall. Otherwise the kernel reports it as unreachable."""
        hardware_address = run(f"ip -n {other.name} -brief link show eth0").split()[2]
        run(f"ip -n {self.name} neigh replace {ADDRESSES[other.name]} lladdr {hardware_address} dev eth0 nud permanent")

    def ignore(self, other: Machine) -> None:
        """Send the packets for one machine to a hardware address that nobody has, until ``rediscover``."""
        run(f"ip -n {self.name} neigh replace {ADDRESSES[other.name]} lladdr {_NOBODY} dev eth0 nud permanent")

    def rediscover(self, other: Machine) -> None:
        """Reach the machine again."""
        run(f"ip -n {self.name} neigh del {ADDRESSES[other.name]} dev eth0")

    def lose_power(self) -> None:
        """Cut the machine off and kill all its processes, so that nobody hears of their end."""
        self.cut()
        for pid in run(f"ip netns pids {self.name}").split():
            os.kill(int(pid), signal.SIGKILL)

    def slow_down(self, milliseconds: int) -> None:
        """Delay every packet in both directions, until ``heal``. Not every kernel has netem, so programs of VDE do it."""
        near, far, bridge, folder = (f"{self.name}-{end}" for end in ("near", "far", "slow", "vde"))
        if not self.is_slow:
            run(f"ip link add {bridge} type bridge")
            for tap, master in ((near, bridge), (far, "bridge")):
                run(f"ip tuntap add dev {tap} mode tap")
                run(f"ip link set {tap} master {master} up")
            run(f"ip link set {bridge} up")
            with (DISK / "vde.log").open("ab") as log:
                switch = ["vde_switch", "--hub", "--tap", near, "--sock", str(DISK / folder)]
                subprocess.Popen(switch, stdin=subprocess.PIPE, stdout=log, stderr=log)
                while not (DISK / folder / "ctl").exists():
                    pass
                wire = ["wirefilter", "-v", f"{DISK / folder}:tap://{far}", "-d", str(milliseconds)]
                subprocess.Popen(wire, stdin=subprocess.PIPE, stdout=log, stderr=log)
            self.is_slow = True
        run(f"ip link set {self.name} master {bridge}")


def network() -> dict[str, Machine]:
    """Make the bridge, the names and the machines."""
    for place in (DISK, Path("/run/netns")):
        place.mkdir(exist_ok=True)
        run(f"mount -t tmpfs -o mode=755 none {place}")
    brokers = [f"{address} mq" for name, address in ADDRESSES.items() if name.startswith("mq")]
    names = [f"{address} {name}" for name, address in ADDRESSES.items()]
    (DISK / "hosts").write_text("\n".join(["127.0.0.1 localhost", f"{HERE} portal", *names, *brokers, ""]))
    run(f"mount --bind {DISK / 'hosts'} /etc/hosts")
    run("ip link set lo up")
    run("ip link add bridge type bridge")
    run(f"ip address add {HERE}/24 dev bridge")
    run("ip link set bridge up")
    return {name: Machine(name) for name in ADDRESSES}
