"""The role `pmp sftp`: receive pharmacies' files by SFTP, and publish them with each sender's RabbitMQ user."""
