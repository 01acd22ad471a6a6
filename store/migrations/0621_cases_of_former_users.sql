-- An administrator can close the case of a user who no longer has access (rule 104). Both columns are empty if the user closed it.
ALTER TABLE cases ADD COLUMN closed_by TEXT NOT NULL DEFAULT '';
ALTER TABLE cases ADD COLUMN closing_reason TEXT NOT NULL DEFAULT '';
CREATE INDEX cases_open_by_number ON cases (lower(case_number)) WHERE closed_on IS NULL;
