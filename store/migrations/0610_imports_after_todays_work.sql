-- The projection skips the alerts of a patient who has only imported fills.
ALTER TABLE patient_records ADD COLUMN is_imported BIGINT NOT NULL DEFAULT 0;

-- An import waits for today's work. store/reviews/imported_history.py describes how.
CREATE INDEX inbox_imports ON inbox (seq) WHERE kind IN ('import.fills', 'import.reviews', 'import.withdrawal');
CREATE INDEX stale_patients_imported ON stale_patients (patient_key) WHERE marks = 0 AND since_on <> '';
