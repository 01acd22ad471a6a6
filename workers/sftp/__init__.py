"""The role `pmp sftp`: receive pharmacies' files by SFTP, and publish them with each sender's RabbitMQ user.

The server uses asyncssh (EPL-2.0 or GPL-2.0-or-later) instead of OpenSSH with a watched folder. A chroot needs root and a system
user for each sender, and a folder watcher cannot tell a finished upload from a broken one.
"""
