-- Rule 82: How many patient keys have a name, a street or a phone. Each value is a keyed hash, and the empty one counts all keys.
CREATE TABLE patient_value_counts (
    value TEXT NOT NULL,
    patient_keys BIGINT NOT NULL,
    PRIMARY KEY (value)
) {clustered};

-- What was counted for each key, so that nothing counts twice. The empty value stands for the key and its names.
CREATE TABLE patient_values_counted (
    patient_key TEXT NOT NULL,
    value TEXT NOT NULL,
    PRIMARY KEY (patient_key, value)
) {clustered};

-- The search for duplicates counts, so it reads all records again.
UPDATE projections SET passed_seq = 0, resumes_at = '[0]' WHERE name = 'proposals';

-- Rule 117: Open proposals are listed by their bits. Those that the model did not weigh stand between "same" and "probable".
ALTER TABLE patient_proposals ADD COLUMN bits BIGINT NOT NULL DEFAULT 10;
CREATE INDEX patient_proposals_by_bits ON patient_proposals (state, bits, no);
