"""The recovery drill: back up during the month, play on, lose the database, recover, and compare table by table."""
