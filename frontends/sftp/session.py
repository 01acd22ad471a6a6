"""Run an SSH session that offers only SFTP, and that distinguishes a client's ``close`` from asyncssh's own cleanup.

The ``UploadFolder`` implements the SFTP operations. It submits a file only if the client itself has closed it.
"""

from typing import Final, override

import asyncssh
from asyncssh.packet import SSHPacket
from asyncssh.sftp import SFTPServerHandler
from asyncssh.stream import SSHServerStreamSession

from frontends.sftp.folder import UploadFolder
from messages.errors import Misconfigured

_SFTP_VERSION: Final = 3
"""The version of OpenSSH, which every client speaks."""


def refuse_incompatible_asyncssh() -> None:
    """Check that asyncssh still has the private method that ``_RequestHandler`` overrides.

    Raises:
        Misconfigured: the method is gone.
    """
    if "_process_packet" not in vars(SFTPServerHandler):
        raise Misconfigured(
            f"With asyncssh {asyncssh.__version__}, the SFTP server cannot distinguish complete uploads from partial ones. "
            "Install the version in this release's deploy/run.lock."
        )


class _RequestHandler(SFTPServerHandler):
    """Tells the folder when it is handling a request of the client.

    When a session ends, asyncssh closes the open files through the same method that a client's request calls. The channel's state
    does not distinguish the two: if OpenSSH's ``sftp`` is killed, its ``ssh`` ends the input cleanly and the channel stays open.
    If asyncssh ever stops calling this private method, every upload will fail, and no partial file will be sent.
    """

    def __init__(
        self, folder: UploadFolder, reader: asyncssh.SSHReader[bytes], writer: asyncssh.SSHWriter[bytes]
    ) -> None:
        super().__init__(folder, reader, writer, _SFTP_VERSION)
        self._folder = folder

    @override
    async def _process_packet(self, pkttype: int, pktid: int, packet: SSHPacket) -> None:
        # While this is set, the folder treats a ``close`` as the client's own.
        self._folder.is_answering = True
        try:
            await super()._process_packet(pkttype, pktid, packet)
        finally:
            self._folder.is_answering = False


class SftpSession(SSHServerStreamSession[bytes]):
    """A session without a shell or commands."""

    def __init__(self, folder: UploadFolder) -> None:
        super().__init__(None)
        self._folder = folder

    @override
    def subsystem_requested(self, subsystem: str) -> bool:
        """Accept only SFTP."""
        return subsystem == "sftp"

    @override
    def session_started(self) -> None:
        """Begin to answer requests."""
        self._folder.connection.create_task(self._serve())

    async def _serve(self) -> None:
        channel = self._folder.channel
        writer = _ResponseWriter(self, channel)
        try:
            await _RequestHandler(self._folder, asyncssh.SSHReader(self, channel), writer).run()
        finally:
            # This deletes the uploads that are still open, and leaves files with temporary names to the client's next session.
            self._folder.exit()
            channel.close()


class _ResponseWriter(asyncssh.SSHWriter[bytes]):
    """Ends a session with the exit status 0. Without one, OpenSSH's ``scp`` reports a failure after a good upload."""

    @override
    def close(self) -> None:
        channel = self.channel
        assert isinstance(channel, asyncssh.SSHServerChannel)
        channel.exit(0)
