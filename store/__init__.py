"""The database. SQLite and PostgreSQL share one interface and the SQL files. Each feature has a folder of functions.

A name such as "credentials.put" refers to the statement ``put`` in ``store/sql/credentials.sql``. ``seq`` is always a
message's sequence number in the inbox, and ``no`` is a row number. ``schema.sql`` shows every table as it is today.
"""
