-- What an open error is about (rule 47): records, a failed_file, or missing_days. Only the first kind names a prescription.
ALTER TABLE open_errors ADD COLUMN problem TEXT NOT NULL DEFAULT 'records';
CREATE INDEX open_errors_unreported ON open_errors (no) WHERE corrected_at IS NULL AND problem <> 'records';

-- Overdue days that a dispenser skipped when it resumed reporting (rule 42). A row is deleted when its days are covered.
-- seq and number identify the open error that follows up on it. An administrator may close that error while the row stays.
CREATE TABLE reporting_gaps (
    dispenser TEXT NOT NULL,
    missing_from TEXT NOT NULL,
    missing_to TEXT NOT NULL,
    seq BIGINT NOT NULL,
    number TEXT NOT NULL,
    PRIMARY KEY (dispenser, missing_from)
) {clustered};
CREATE INDEX reporting_gaps_by_message ON reporting_gaps (seq);
