"""SQLite and PostgreSQL behind the contract, and what a database must offer."""
