"""Receive pharmacies' files by SFTP (`pmp sftp`), and publish them with each sender's RabbitMQ user.

For example, a gateway logs in with its RabbitMQ password, and uploads a.dat.part. When it closes the file, the upload is
committed to the spool. When it renames the file to a.dat, the entry is complete. ``SpoolPublisher`` then publishes the file as
the gateway, and deletes it once RabbitMQ has confirmed it. If RabbitMQ is unavailable, the file waits on disk.

Words with a special meaning:

* The ``Spool`` is the directory of uploads. An ``Upload`` is still being written, whereas a ``SpoolEntry`` has been closed.
* An entry is *complete* unless it has a temporary name, and *late* if it has waited for too long.
* An ``Owner`` is an SFTP login together with the RabbitMQ user that publishes its files.
* The ``courier`` is the spool publisher, and ``intake`` is what all clients' folders share (``UploadServices``).

Read the main modules in this order:

1. ``server.py`` authenticates a client, and ``session.py`` offers it only SFTP.
2. ``folder.py`` answers the client's requests, ``spool.py`` stores the files, and ``spool_publisher.py`` sends them.

The server uses asyncssh (EPL-2.0 or GPL-2.0-or-later) instead of OpenSSH with a watched folder. A chroot needs root and a system
user for each sender, and a folder watcher cannot tell a finished upload from a broken one.
"""
