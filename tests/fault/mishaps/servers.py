"""Certificates, disks and ports of the portal, the HTTP API, the console and SFTP."""

import resource
import signal
import socket
from functools import partial

from frontends.cli.app import EXIT_UNAVAILABLE
from tests.fault.mishaps.clock import CLOSE_PORTS
from tests.fault.mishaps.stage import Alert, Calm, Mishap, Refusal, nothing, running, settled
from tests.helpers.certificates import DAY, chain_pem, key_pem, new_key, served_serial, whole_pem
from tests.helpers.ports import free_port
from tests.helpers.site import until

_COMMANDS = {"portal": "portal", "sftp": "sftp", "console": "web", "entrance": "run"}


def _file(stage):
    return stage.site.folder / "server.pem"


async def _renew(stage):
    _file(stage).write_bytes(whole_pem(stage.now(), serial=2))


def _set_up(name):
    async def set_up(stage):
        port = stage.kept["port"] = free_port()
        _file(stage).write_bytes(whole_pem(stage.now()))
        stage.site.more[f"PMP_{name.upper()}_LISTEN"] = f"127.0.0.1:{port}"
        if name != "sftp":
            stage.site.more[f"PMP_{name.upper()}_CERTIFICATE"] = str(_file(stage))
        if name == "portal":
            stage.site.more["PMP_PORTAL_URL"] = f"https://127.0.0.1:{port}"

    return set_up


async def _start(name, stage):
    stage.kept["server"] = await stage.start(_COMMANDS[name])


def _serving(name):
    async def before(stage):
        if _COMMANDS[name] != "run":
            await stage.start("run")
        await _set_up(name)(stage)
        await _start(name, stage)
        await settled(stage)

    return before


def _writes(make):
    async def write(stage):
        _file(stage).write_bytes(make(stage.now()))

    return write


async def _delete(stage):
    _file(stage).unlink()


_leave_out_the_key = _writes(lambda now: chain_pem(new_key(), now))
_keep_the_old_key = _writes(lambda now: chain_pem(new_key(), now) + key_pem(new_key()))


async def _renew_and_look(stage):
    assert await served_serial(stage.kept["port"]) == 1
    await _renew(stage)
    await stage.later()


async def _renew_and_hang_up(stage):
    await _renew(stage)
    stage.kept["server"].send_signal(signal.SIGHUP)
    await until(lambda: "certificate_renewed" in stage.said(stage.kept["server"]), "the certificate is loaded")
    assert await served_serial(stage.kept["port"]) == 2


def _limit_files(size_bytes):
    async def limit(stage):
        resource.prlimit(stage.kept["server"].pid, resource.RLIMIT_FSIZE, (size_bytes, resource.RLIM_INFINITY))

    return limit


async def _close_the_port(stage):
    server = stage.kept["server"]
    server.send_signal(CLOSE_PORTS)
    await until(lambda: "The ports are closed" in stage.said(server), "the server has lost its port")
    await stage.later()
    assert await stage.site.ended(server) == EXIT_UNAVAILABLE


async def _take_the_port(stage):
    await _set_up("entrance")(stage)
    stage.kept["other"] = stage.stack.enter_context(socket.create_server(("127.0.0.1", stage.kept["port"])))
    stage.site.more["PMP_CONSOLE_LISTEN"] = f"127.0.0.1:{free_port()}"


async def _free_the_port(stage):
    stage.kept["other"].close()


async def _start_without_the_port(stage):
    await _take_the_port(stage)
    await running(stage)


async def _free_the_port_and_restart(stage):
    await _free_the_port(stage)
    await stage.stop()
    await stage.start("run")


async def _name_a_file_as_the_documents(stage):
    stage.site.more["PMP_PORTAL_DOCUMENTS"] = str(_file(stage))


async def _name_a_folder_as_the_documents(stage):
    stage.site.more["PMP_PORTAL_DOCUMENTS"] = str(stage.site.folder / "documents")


MISHAPS = (
    Mishap(
        "the portal's certificate lacks its key", _leave_out_the_key,
        Refusal("PMP_PORTAL_CERTIFICATE.*not contain a private key", ("portal",)), _renew, _set_up("portal"),
    ),
    Mishap(
        "the console's certificate is missing", _delete,
        Refusal("PMP_CONSOLE_CERTIFICATE.*No such file", ("web",)), _renew, _set_up("console"),
    ),
    Mishap(
        "the API's certificate has expired", _writes(partial(whole_pem, age=91 * DAY, left=-DAY)),
        Refusal("PMP_ENTRANCE_CERTIFICATE.*expired on"), _renew, _set_up("entrance"),
    ),
    Mishap(
        "the portal's renewal keeps the old key", _keep_the_old_key,
        Alert("server_fails", "PMP_PORTAL_CERTIFICATE.*does not match"), _renew_and_look, _serving("portal"),
    ),
    Mishap(
        "the API's certificate is about to expire", _writes(partial(whole_pem, age=85 * DAY, left=5 * DAY)),
        Alert("server_fails", "PMP_ENTRANCE_CERTIFICATE. expires on"), _renew_and_look, _serving("entrance"),
    ),
    Mishap("a renewal with SIGHUP", _renew_and_hang_up, Calm(), before=_serving("portal")),
    *(
        Mishap(
            f"the disk of {what} is full", _limit_files(4096),
            Alert("disk_full", f"{what} is full"), _limit_files(resource.RLIM_INFINITY), _serving(name),
        )
        for name, what in (("portal", "the portal's documents"), ("sftp", "the SFTP spool"))
    ),
    Mishap(
        "the documents' folder is a file", _name_a_file_as_the_documents,
        Refusal("PMP_PORTAL_DOCUMENTS", ("portal",)), _name_a_folder_as_the_documents, _set_up("portal"),
    ),
    Mishap(
        "the API's port is taken when the web role starts", _take_the_port,
        Refusal("PMP_ENTRANCE_LISTEN", ("web",)), _free_the_port, nothing,
    ),
    Mishap(
        "the API's port is taken when all roles start", _start_without_the_port,
        Alert("server_fails", "PMP_ENTRANCE_LISTEN. was already in use"), _free_the_port_and_restart, nothing,
    ),
    *(
        Mishap(
            f"the {name} server loses its port", _close_the_port,
            Alert("server_fails", "has stopped: Its port was closed"), partial(_start, name), _serving(name),
        )
        for name in ("portal", "sftp", "console")
    ),
)  # fmt: skip
