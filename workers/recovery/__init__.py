"""The journal: record each commit outside the database, and use these change records to bring a restored backup up to date."""
