"""Run the containers of deploy/kubernetes without a cluster, under the conditions that the manifests and the image set.

Bubblewrap gives each container a read-only root, the image's user and variables, its volumes, and a PID namespace in which it is
PID 1. All containers get the same host name, as on Cloud Run. They share this machine's network, so their ports are replaced.
"""

import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import urllib.error
import urllib.request
from contextlib import contextmanager
from pathlib import Path

import yaml

from tests.helpers.first_history import Terminal
from tests.helpers.ports import free_port
from tests.helpers.repository import ROOT
from tests.helpers.servers import wait_until
from tests.helpers.tools import environment_with, unavailable

MANIFESTS = ROOT / "deploy/kubernetes"
_IMAGE = (ROOT / "Containerfile").read_text()
_SYSTEM_PATHS = ("/usr", "/bin", "/lib", "/lib64", "/etc/ssl", "/etc/hosts", "/etc/ld.so.cache")


def read_resources(file):
    return list(yaml.safe_load_all((MANIFESTS / file).read_text()))


def find_pod_spec(resource):
    spec = resource["spec"]
    return spec.get("jobTemplate", resource)["spec"]["template"]["spec"]


class Cluster:
    """Has the Secrets and ConfigMaps as folders, and creates pods."""

    def __init__(self, folder):
        self.folder = folder
        self.desk = folder / "desk"
        """The files for commands that an operator runs in a pod."""
        self.desk.mkdir()
        self.environment = environment_with("bwrap")
        trial = subprocess.run(
            ["bwrap", "--unshare-user", "--unshare-pid", "--ro-bind", "/", "/", "--proc", "/proc", "true"],
            env=self.environment, capture_output=True, text=True, check=False,
        )  # fmt: skip
        if trial.returncode:
            unavailable("A working bubblewrap", f"this system forbids its namespaces: {trial.stderr.strip()}")

    def store(self, name, entries):
        """Create or replace a Secret or a ConfigMap."""
        (self.folder / name).mkdir(exist_ok=True)
        for key, text in entries.items():
            (self.folder / name / key).write_text(text)

    def pod(self, file):
        return Pod(self, find_pod_spec(read_resources(file)[0]))


class Pod:
    def __init__(self, cluster, spec):
        self._cluster = cluster
        self._spec = spec
        self._folder = Path(tempfile.mkdtemp(prefix="pod-", dir=cluster.folder))
        self.container = spec["containers"][0]
        self.ports = {port["name"]: free_port() for port in self.container.get("ports", ())}
        self._console_port = free_port()
        self._process = None

    def run_to_end(self, *, code=0, without_mount=None):
        """Run a job's containers in order. Return the output of the last one."""
        for container in (*self._spec.get("initContainers", ()), self.container):
            command = [*self._sandbox(container, without_mount), *_command_of(container)]
            done = subprocess.run(command, env=self._cluster.environment, capture_output=True, text=True, check=False)
            assert done.returncode == code, done.stdout + done.stderr
        return done.stdout + done.stderr

    @contextmanager
    def started(self):
        """Run the container while the block runs. Its first process reports its ID outside the namespace to a file."""
        with (self._folder / "log").open("w") as log, (self._folder / "info").open("w") as info:
            options = ["--info-fd", str(info.fileno()), *_command_of(self.container)]
            self._process = subprocess.Popen(
                [*self._sandbox(self.container), *options],
                env=self._cluster.environment, stdout=log, stderr=log, pass_fds=[info.fileno()],
            )  # fmt: skip
        with self._process:
            try:
                yield self
            finally:
                self._process.kill()

    def stop(self):
        """Send SIGTERM to PID 1, and return the exit code, which must come within the pod's grace period."""
        os.kill(yaml.safe_load((self._folder / "info").read_text())["child-pid"], signal.SIGTERM)
        return self._process.wait(self._spec["terminationGracePeriodSeconds"])

    def log(self):
        return (self._folder / "log").read_text()

    def wait_for_log(self, text):
        wait_until(lambda: text in self.log() or self._process.poll() is not None, f"the log has {text}", seconds=180)
        assert text in self.log(), self.log()

    def failing_probes(self):
        probes = {name: probe for name, probe in self.container.items() if name.endswith("Probe")}
        assert probes
        return [name for name, probe in probes.items() if not self._passes(probe)]

    def get(self, port_name, path):
        """Return the HTTP status of a path."""
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{self.ports[port_name]}{path}", timeout=30) as response:
                return response.status
        except urllib.error.HTTPError as error:
            with error:
                return error.code

    def terminal(self):
        """Return the equivalent of `kubectl exec POD -- pmp`."""
        desk = str(self._cluster.desk)
        command = [*self._sandbox(self.container), "--chdir", desk, "pmp"]
        return Terminal(command, self._cluster.desk, self._cluster.environment)

    def _passes(self, probe):
        try:
            if request := probe.get("httpGet"):
                return self.get(request["port"], request["path"]) == 200
            socket.create_connection(("127.0.0.1", self.ports[probe["tcpSocket"]["port"]]), timeout=30).close()
        except OSError:
            return False
        return True

    def _sandbox(self, container, without_mount=None):
        ((user, group),) = re.findall(r"^USER (\d+):(\d+)", _IMAGE, re.MULTILINE)
        words = ["bwrap", "--unshare-user", "--uid", user, "--gid", group, "--unshare-pid", "--as-pid-1"]
        words += ["--unshare-uts", "--hostname", "localhost", "--die-with-parent", "--clearenv"]
        words += ["--proc", "/proc", "--dev", "/dev", "--dir", "/tmp"]
        for mount in container["volumeMounts"]:
            if mount["mountPath"] != without_mount:
                option = "--ro-bind" if mount.get("readOnly") else "--bind"
                words += [option, self._find_volume(mount["name"]), mount["mountPath"]]
        for path in (*_SYSTEM_PATHS, sys.base_prefix, sys.prefix, ROOT, self._cluster.desk):
            words += ["--ro-bind-try", path, path]
        for name, value in self._list_variables(container).items():
            words += ["--setenv", name, value]
        return [*map(str, words), "--remount-ro", "/", "--chdir", "/data"]

    def _find_volume(self, name):
        """Return the folder of a Secret or a ConfigMap. Every other volume is an empty folder of this pod."""
        volume = next((volume for volume in self._spec["volumes"] if volume["name"] == name), {})
        if source := volume.get("secret", {}).get("secretName") or volume.get("configMap", {}).get("name"):
            return self._cluster.folder / source
        (self._folder / name).mkdir(exist_ok=True)
        return self._folder / name

    def _list_variables(self, container):
        variables = dict(re.findall(r"(\w+)=(\S+)", re.search("^ENV (.*)", _IMAGE, re.MULTILINE)[1]))
        variables["PATH"] = f"{Path(sys.executable).parent}:/usr/bin:/bin"
        variables["HOME"] = "/"  # Container runtimes set this for a user without an entry in /etc/passwd.
        variables["PMP_CONSOLE_LISTEN"] = f"127.0.0.1:{self._console_port}"
        if sys.pycache_prefix:
            variables["PYTHONPYCACHEPREFIX"] = sys.pycache_prefix
        for source in container.get("envFrom", ()):
            secret = self._cluster.folder / source["secretRef"]["name"]
            variables |= {file.name: file.read_text() for file in secret.iterdir()}
        addresses = {
            f"0.0.0.0:{port['containerPort']}": f"0.0.0.0:{self.ports[port['name']]}"
            for port in container.get("ports", ())
        }
        return variables | {entry["name"]: addresses.get(entry["value"], entry["value"]) for entry in container["env"]}


def _command_of(container):
    return [*container.get("command", ["pmp"]), *container.get("args", ())]
