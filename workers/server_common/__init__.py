"""What the HTTP API, the console, the portal and SFTP share: the server, its guard, and logins."""
