"""Code that the HTTP API, the console, the portal and the SFTP server share: serving, request checks, TLS and logins."""
