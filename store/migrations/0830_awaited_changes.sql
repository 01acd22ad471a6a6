-- Rule 47: Which later records end an open error. An error without these values ends with any record that has its key.
-- For a rejected record, awaited_change has the fields of an AwaitedChange as a JSON list.
ALTER TABLE open_errors ADD COLUMN awaited_change TEXT NOT NULL DEFAULT '[]';
-- For a failed file, special_changes pairs some of its awaited_records with such a list.
ALTER TABLE open_errors ADD COLUMN special_changes TEXT NOT NULL DEFAULT '[]';
