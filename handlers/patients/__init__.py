"""Patient matching: which records belong to one person, and whom a search means (rules 28, 82 to 87, 117, 118)."""
