-- How the open error of a failed file recognizes the file when it is sent again (rule 47). file_digest is a hash of its
-- content. awaited_records is a JSON list of [prescription number, date filled] for the records that have not arrived yet.
ALTER TABLE open_errors ADD COLUMN file_digest TEXT NOT NULL DEFAULT '';
ALTER TABLE open_errors ADD COLUMN awaited_records TEXT NOT NULL DEFAULT '[]';
