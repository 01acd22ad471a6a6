"""The journal: note each commit outside the database, and bring a restored backup up to date from the notes."""
