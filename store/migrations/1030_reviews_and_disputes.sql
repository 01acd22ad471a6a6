-- When a user last reported that a match's patients are two people. For an earlier report, the time is unknown.
ALTER TABLE patient_proposals ADD COLUMN disputed_at TEXT;
CREATE INDEX patient_proposals_disputes ON patient_proposals (state, no) WHERE other_id <> '' AND text <> '';

-- The reviews through this day keep the wider credit that their users were told of, so that no past prescription becomes missed.
INSERT INTO projections (name, passed_seq, numbers) SELECT 'earlier_reviews', 0, coalesce(max(reviewed_on), '') FROM reviews;
