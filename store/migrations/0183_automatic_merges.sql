-- Rule 117: Whether the system has checked if it can merge the patients of a possible match by itself.
ALTER TABLE patient_proposals ADD COLUMN is_checked BIGINT NOT NULL DEFAULT 0;
CREATE INDEX patient_proposals_unchecked ON patient_proposals (state, is_checked, no) WHERE other_id <> '';
