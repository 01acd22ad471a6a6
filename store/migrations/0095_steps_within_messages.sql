-- Where a job goes on inside the message after passed_seq, as JSON. It is ignored if it names another message.
ALTER TABLE projections ADD COLUMN resumes_at TEXT NOT NULL DEFAULT '[0]';

-- The records that one message replaced are read in parts, too.
CREATE INDEX IF NOT EXISTS dispensation_versions_by_change_and_birth ON dispensation_versions (superseded_by_seq, patient_born_on);
DROP INDEX dispensation_versions_by_change;
