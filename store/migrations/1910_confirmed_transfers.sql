-- Rule 8: The agency whose list had a dropped person when an administrator kept the account open.
ALTER TABLE agency_persons ADD COLUMN moved_to TEXT NOT NULL DEFAULT '';
