"""The role `pmp sftp`: take pharmacies' files by SFTP, and publish them with each sender's broker user."""
