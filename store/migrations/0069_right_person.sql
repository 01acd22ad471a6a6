-- Who had an identity number or a phone number with which birth date (rule 85). ``clue`` is a keyed hash, ``holder`` a patient key.
-- The search for duplicates fills the table, so it reads all records again.
CREATE TABLE patient_clues (
    clue TEXT NOT NULL,
    holder TEXT NOT NULL,
    zip TEXT NOT NULL,
    PRIMARY KEY (clue, holder, zip)
) {clustered};
UPDATE projections SET passed_seq = 0 WHERE name = 'proposals';

-- The animal that a request asks for, as JSON. It is empty for a person.
ALTER TABLE history_requests ADD COLUMN animal TEXT NOT NULL DEFAULT '';

-- A review also counts for the key that the same person has in records without a sex. It is empty if there is none.
ALTER TABLE reviews ADD COLUMN also_key TEXT NOT NULL DEFAULT '';
CREATE INDEX reviews_by_other_key ON reviews (also_key, reviewed_on) WHERE also_key <> '';

-- Some stored records get another patient key. ``rebuild_to`` is set until the projection has moved them.
INSERT INTO projections (name, passed_seq, numbers, rebuild_to) SELECT 'patient_keys', 0, '', max(seq) FROM dispensations;
