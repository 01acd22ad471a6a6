"""The SFTP server's limits and its spool, with a real SSH connection and a stand-in for RabbitMQ."""

import gzip
import json
import os
from datetime import datetime, timedelta
from unittest.mock import ANY

import asyncssh
import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from structlog.testing import capture_logs

from frontends.command_support.files import pack_file
from frontends.sftp.keys import host_keys, public_key
from frontends.sftp.spool import list_entries, open_spool
from messages.errors import BrokerAway, Malformed, Misconfigured, NotAuthorised
from messages.files.uploads import derive_message_id
from tests.helpers.closed_folders import closed_to_this_user
from tests.helpers.sftp_server import CLIENT_KEY, HOST_KEY, Broker, put, served
from workers.factory import now
from workers.settings import load_settings
from workers.settings.descriptions import format_value


def names(broker):
    return [name for name, *_ in broker.sent]


@pytest.mark.parametrize(
    ("offset", "data"), [(0, b"x" * 100_001), (2**62, b"x"), (0, gzip.compress(b"") + b"x" * 1000)], ids=range(3)
)
async def test_a_write_past_the_limit_fails_and_closing_sends_nothing(tmp_path, offset, data):
    async with served(tmp_path, broker := Broker()) as server, server.client() as sftp:
        opened = await sftp.open("CT/a.dat", "wb")
        await opened.write(b"TH*", 0)
        with pytest.raises(asyncssh.SFTPFailure, match="split it"):
            await opened.write(data, offset)
        with pytest.raises(asyncssh.SFTPFailure):
            await opened.close()

    assert (broker.sent, list(tmp_path.glob("*.data"))) == ([], [])


@pytest.mark.long
@pytest.mark.parametrize(
    "login", [{"password": "old"}, {"password": None, "client_keys": [CLIENT_KEY]}], ids=["password", "key"]
)
@pytest.mark.parametrize("is_broker_away", [False, True])
async def test_a_replaced_password_locks_its_sessions_out_for_good(tmp_path, login, is_broker_away):
    broker = Broker(password="old")
    async with served(tmp_path, broker, passwords={"elm": "old"}) as server, server.client(**login) as former:
        await put(former, "CT/before.dat")
        await put(former, "CT/renamed.dat.part")
        unfinished = await former.open("CT/unfinished.dat", "wb")
        await unfinished.write(b"TH*")
        await server.look()

        broker.password = "new"
        with pytest.raises(asyncssh.SFTPPermissionDenied):
            await put(former, "CT/at-once.dat")
        async with server.client(password="new") as pharmacy:
            await put(pharmacy, "CT/own.dat")
            await put(pharmacy, "CT/own-later.dat.part")
        await server.look()

        broker.is_away = is_broker_away
        with pytest.raises(asyncssh.SFTPPermissionDenied):
            await put(former, "CT/after.dat")
        with pytest.raises(asyncssh.SFTPPermissionDenied):
            await former.rename("CT/renamed.dat.part", "CT/renamed.dat")
        with pytest.raises(asyncssh.SFTPPermissionDenied):
            await unfinished.close()
        assert await former.listdir("CT") == ["before.dat"]
        broker.is_away = False
        await server.look()

    assert names(broker) == ["before.dat", "own.dat"]


async def test_an_upload_that_began_before_an_outage_can_be_finished(tmp_path):
    async with served(tmp_path, broker := Broker()) as server, server.client() as sftp:
        async with sftp.open("CT/a.dat.part", "wb") as opened:
            await opened.write(b"TH*")
            broker.is_away = True
        await sftp.rename("CT/a.dat.part", "CT/a.dat")
        broker.is_away = False
        await server.look()

    assert names(broker) == ["a.dat"]


async def test_parts_may_come_in_any_order_but_leave_no_gap(tmp_path):
    async with served(tmp_path, broker := Broker()) as server, server.client() as sftp:
        async with sftp.open("CT/whole.dat", "wb") as opened:
            for offset, data in ((4, b"ef"), (0, b"ab"), (2, b"cd")):
                await opened.write(data, offset)
        opened = await sftp.open("CT/gap.dat", "wb")
        await opened.write(b"ef", 4)
        with pytest.raises(asyncssh.SFTPFailure):
            await opened.close()

    assert broker.sent == [("whole.dat", b"abcdef", ANY)]


async def test_a_large_file_is_packed_as_from_a_watched_folder(tmp_path):
    (tmp_path / "a.dat").write_bytes(content := b"PAT*" * 20_000)
    async with served(tmp_path / "spool", broker := Broker()) as server, server.client() as sftp:
        await put(sftp, "CT/a.dat", content)

    wire = pack_file(tmp_path / "a.dat", use_gzip=None, bytes_max=1000).wire
    assert gzip.decompress(wire) == content
    assert broker.sent == [("a.dat", wire, ANY)]


async def test_each_upload_is_one_message_also_after_a_crash(tmp_path):
    broker = Broker(refusals={"a.dat": BrokerAway("away")})
    async with served(tmp_path, broker) as server, server.client() as sftp:
        await put(sftp, "CT/a.dat")
    left = {file: file.read_bytes() for file in tmp_path.glob("*.*")}
    (record,) = tmp_path.glob("*.json")
    of_release_0_4 = json.dumps(
        {name: value for name, value in json.loads(left[record]).items() if name != "message_id"}
    )
    broker.refusals.clear()
    for spool in (left, left, left | {record: of_release_0_4.encode()}):
        for file, content in spool.items():
            file.write_bytes(content)
        async with served(tmp_path, broker, passwords={"elm": "made-up"}) as server:
            await server.look()
    async with served(tmp_path, broker) as server, server.client() as sftp:
        await put(sftp, "CT/a.dat")

    first, after_crash, after_upgrade, again = (message_id for *_, message_id in broker.sent)
    assert first == after_crash != again
    assert after_upgrade == derive_message_id("a.dat", b"TH*") != again


async def test_an_upload_stays_if_its_record_cannot_be_looked_up(tmp_path):
    async with served(tmp_path, Broker(refusals={"a.dat": BrokerAway("away")})) as server, server.client() as sftp:
        await put(sftp, "CT/a.dat")
    with open_spool(tmp_path, 1_000_000, now) as spool:
        with closed_to_this_user(tmp_path), pytest.raises(PermissionError):
            spool.drop_deleted_entries()
        assert len(spool.entries()) == 1


@pytest.mark.long
async def test_a_client_with_the_algorithms_of_jsch_connects_and_a_failure_is_logged(tmp_path):
    offer = {
        "server_host_key_algs": ["ssh-rsa", "ssh-dss", "ecdsa-sha2-nistp256"], "kex_algs": ["ecdh-sha2-nistp256"],
        "encryption_algs": ["aes128-ctr"], "mac_algs": ["hmac-sha1", "hmac-sha2-256"], "client_version": "JSCH-0.1.54",
    }  # fmt: skip
    (tmp_path / "old").write_bytes(HOST_KEY.export_private_key())
    for name in ("old", "new"):
        broker, keys = Broker(), host_keys(tmp_path / name)
        async with served(tmp_path / "spool", broker, keys=keys) as server, server.client(**offer) as sftp:
            await put(sftp, "CT/a.dat")
        assert names(broker) == ["a.dat"]
    with capture_logs() as logged:
        async with served(tmp_path / "spool", broker) as server:
            with pytest.raises(asyncssh.KeyExchangeFailed):
                await server.client(**offer).__aenter__()
    assert ["JSCH-0.1.54" in line["reason"] for line in logged if line["event"] == "sftp_negotiation_failed"] == [True]


def test_an_older_key_file_stays_as_it_is_and_always_gives_the_same_ecdsa_key(tmp_path):
    parent = Ed25519PrivateKey.from_private_bytes(bytes(32))
    (file := tmp_path / "key").write_bytes(
        text := parent.private_bytes(Encoding.PEM, PrivateFormat.OpenSSH, NoEncryption())
    )
    own, derived = host_keys(file)
    assert (own.get_algorithm(), file.read_bytes()) == ("ssh-ed25519", text)
    assert derived.get_fingerprint() == "SHA256:zTtcx4YwfSKpQQjhz0hIuvXQjuw3lRR8v9dsWNxWLkY", "Gateways have pinned it."


async def test_the_bytes_and_the_record_are_on_the_disk_before_the_answer(tmp_path, monkeypatch):
    synced, fsync = [], os.fsync
    async with served(tmp_path, Broker(refusals={"a.dat": BrokerAway("away")})) as server, server.client() as sftp:
        monkeypatch.setattr(os, "fsync", lambda number: (synced.append(os.fstat(number).st_ino), fsync(number)))
        await put(sftp, "CT/a.dat")

        files = (*tmp_path.glob("*.data"), *tmp_path.glob("*.json"), tmp_path)
        assert synced == [file.stat().st_ino for file in files]


@pytest.mark.parametrize("ending", [".UP", ".part", ".FilePart", ".tmp"])
async def test_a_temporary_file_is_sent_once_when_it_gets_its_name_even_after_a_restart(tmp_path, ending):
    async with served(tmp_path, broker := Broker()) as server, server.client() as sftp:
        await put(sftp, f"CT/a{ending}")
        with pytest.raises(asyncssh.SFTPFailure, match="cannot be resumed"):
            await sftp.open(f"CT/a{ending}", "ab")
    assert broker.sent == []

    async with served(tmp_path, broker) as server, server.client() as sftp:
        await sftp.rename(f"CT/a{ending}", "CT/a.dat")
        await sftp.posix_rename("CT/a.dat", "CT/b.dat")
        assert await sftp.getsize("CT/b.dat") == 3
    assert names(broker) == ["a.dat"]


async def test_two_connections_with_one_temporary_name_each_send_their_own_file(tmp_path):
    async with served(tmp_path, broker := Broker()) as server, server.client() as one, server.client() as other:
        await put(one, "CT/a.tmp", b"one")
        await put(other, "CT/a.tmp", b"other")
        await one.rename("CT/a.tmp", "CT/one.dat")
        await other.rename("CT/a.tmp", "CT/other.dat")

    assert [row[:2] for row in broker.sent] == [("one.dat", b"one"), ("other.dat", b"other")]


async def test_open_is_refused_without_broker_or_room_and_outside_the_folder(tmp_path):
    async with served(tmp_path, broker := Broker(), bytes_max=20) as server, server.client() as sftp:
        for path in ("NY/a.dat", "a.dat", "CT/sub/a.dat", ".ssh/authorized_keys"):
            with pytest.raises(asyncssh.SFTPPermissionDenied, match="/CT"):
                await sftp.open(path, "wb")
        broker.is_away = True
        with pytest.raises(asyncssh.SFTPFailure, match="later"):
            await sftp.open("CT/a.dat", "wb")
        with pytest.raises(asyncssh.ServiceNotAvailable):
            async with server.client():
                pass
        broker.is_away = False
        await put(sftp, "CT/a.tmp", b"x" * 10)
        with pytest.raises(asyncssh.SFTPFailure, match="not have enough space"):
            await sftp.open("CT/b.dat", "wb")
        async with server.client("oak") as other:
            await put(other, "CT/oak.dat")
        await sftp.remove("CT/a.tmp")
        await put(sftp, "CT/b.dat")

    assert sorted(names(broker)) == ["b.dat", "oak.dat"]


async def test_no_operation_reaches_the_disk(tmp_path):
    (real := tmp_path / "real.dat").write_text("kept")
    (tmp_path / "empty").mkdir()
    async with served(tmp_path / "spool", Broker()) as server, server.client() as sftp:
        await sftp.truncate(real, 0)
        for operation, *paths in (
            (sftp.open, real), (sftp.stat, real), (sftp.remove, real), (sftp.listdir, tmp_path), (sftp.statvfs, tmp_path),
            (sftp.readlink, real), (sftp.rename, real, "CT/a"), (sftp.link, real, tmp_path / "a"),
            (sftp.symlink, real, tmp_path / "a"), (sftp.mkdir, tmp_path / "a"), (sftp.rmdir, tmp_path / "empty"),
        ):  # fmt: skip
            with pytest.raises((asyncssh.SFTPPermissionDenied, asyncssh.SFTPNoSuchFile)):
                await operation(*paths)

    assert (real.read_text(), sorted(os.listdir(tmp_path))) == ("kept", ["empty", "real.dat", "spool"])  # noqa: PTH208


async def test_after_a_restart_files_go_at_once_or_at_the_next_login(tmp_path):
    broker = Broker(refusals=dict.fromkeys(["elm.dat", "oak.dat"], BrokerAway("away")))
    async with served(tmp_path, broker) as server:
        for user in ("elm", "oak"):
            async with server.client(user) as sftp:
                await put(sftp, f"CT/{user}.dat")
    (tmp_path / f"{'0' * 32}.data").write_text("half")
    broker.refusals.clear()

    async with served(tmp_path, broker, passwords={"elm": "made-up"}) as server:
        await server.look()
        assert names(broker) == ["elm.dat"]
        async with server.client("oak"):
            await server.look()

    assert names(broker) == ["elm.dat", "oak.dat"]
    assert [file.name for file in tmp_path.iterdir()] == ["lock"]


async def test_late_files_are_kept_and_reported_and_block_no_other(tmp_path):
    broker = Broker(refusals={"large.dat": Malformed("too large"), "oak.dat": NotAuthorised("no right")})
    async with served(tmp_path, broker) as server, server.client() as sftp, server.client("oak") as other:
        await put(other, "CT/oak.dat")
        for name in ("large.dat", "a.tmp", "good.dat"):
            await put(sftp, f"CT/{name}")
        for wait, expected in ((14, []), (1, [(2, 0)]), (1, []), (24 * 60 - 16, [(2, 1)])):
            broker.now += timedelta(minutes=wait)
            broker.reports.clear()
            await server.look()
            assert broker.reports == expected
    assert names(broker) == ["good.dat"]
    assert len(list_entries(tmp_path)) == 3

    for record in tmp_path.glob("*.json"):
        record.unlink()
    async with served(tmp_path, broker) as server:
        await server.look()
    assert broker.reports[-1] == (0, 0)


async def test_a_full_spool_is_reported_until_the_refused_upload_would_fit(tmp_path):
    async with served(tmp_path, broker := Broker(), bytes_max=200) as server, server.client() as sftp:
        await put(sftp, "CT/a.tmp", b"x" * 60)
        await server.look()
        assert broker.faults == []
        with pytest.raises(asyncssh.SFTPError):
            await put(sftp, "CT/b.dat", b"x" * 60)
        for seconds in (5, 5, 20):
            broker.now += timedelta(seconds=seconds)
            await server.look()
        await sftp.remove("CT/a.tmp")
        await server.look()
    first, again, last = broker.faults
    assert "PMP_SFTP_SPOOL_BYTES_MAX" in first
    assert (again, last) == (first, None)


async def test_a_spool_that_is_gone_is_reported(tmp_path):
    async with served(tmp_path / "spool", broker := Broker()) as server:
        (tmp_path / "spool").rename(tmp_path / "away")
        await server.look()
        (tmp_path / "away").rename(tmp_path / "spool")
        await server.look()
    assert ["PMP_SFTP_SPOOL" in (fault or "") for fault in broker.faults] == [True, False]


def test_a_spool_serves_one_process(tmp_path):
    with open_spool(tmp_path, 1, datetime.now), pytest.raises(Misconfigured, match="Another process"):  # noqa: SIM117
        with open_spool(tmp_path, 1, datetime.now):
            pass


def test_keys_that_cannot_be_used_are_named(tmp_path):
    for form in ("openssh", "rfc4716"):
        text = HOST_KEY.export_public_key(form).decode().replace("\n", "\r\n")
        assert public_key(text, "elm").public_data == HOST_KEY.public_data
    dsa = asyncssh.generate_private_key("ssh-dss").export_public_key().decode()
    for text, cause in ((dsa, "DSA"), (HOST_KEY.export_private_key().decode(), "private"), ("ssh-rsa A", "not a")):
        with pytest.raises(Misconfigured, match=f"elm is.*{cause}"):
            public_key(text, "elm")
    (tmp_path / "key").write_bytes(HOST_KEY.export_public_key())
    with pytest.raises(Misconfigured, match="PMP_SFTP_HOST_KEY"):
        host_keys(tmp_path / "key")


def test_the_settings_do_not_show_a_clients_password():
    settings = load_settings(sftp_clients={"elm": {"user": "elm", "password": "made-up", "keys": ["ssh-rsa A"]}})
    assert "made-up" not in format_value("sftp_clients", settings.sftp_clients) + repr(settings)


async def test_a_name_may_have_any_space_but_no_control_character(tmp_path):
    broker = Broker()
    async with served(tmp_path, broker) as server, server.client() as sftp:
        await put(sftp, "CT/9.41\u202fAM.dat")
        for character in "\t\x7f\u202e\u2028":
            with pytest.raises(asyncssh.SFTPFailure, match="printable"):
                await put(sftp, f"CT/a{character}.dat")
    assert names(broker) == ["9.41\u202fAM.dat"]
