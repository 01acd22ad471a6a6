-- The void of a file looks for the file's records that later messages have changed (rule 49).
CREATE INDEX IF NOT EXISTS dispensation_versions_by_message ON dispensation_versions (seq);
-- The warnings that were emailed when the file was sent again, as a JSON list, so that none is emailed twice (rule 47).
ALTER TABLE submissions ADD COLUMN repeat_warnings TEXT NOT NULL DEFAULT '[]';
