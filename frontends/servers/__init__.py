"""Start the servers: those of `pmp web` and the health checks, the portal, and the SFTP server."""
