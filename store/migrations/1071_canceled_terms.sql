-- Rule 26: Terms that were canceled before their effective date never apply.
ALTER TABLE terms ADD COLUMN canceled_at TEXT;
