"""Capture each transaction's changes for the journal, and track the database's position in the journal."""
