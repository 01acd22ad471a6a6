"""The SQLite and PostgreSQL implementations of ``store.contract``, and what they require of a database."""
