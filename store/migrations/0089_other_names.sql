-- Rule 109: A request stores all names that were searched for. A list in JSON, or empty.
ALTER TABLE history_requests ADD COLUMN other_names TEXT NOT NULL DEFAULT '';
