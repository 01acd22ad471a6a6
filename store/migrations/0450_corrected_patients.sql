-- Rules 104 and 105: The prescriptions that a pharmacy has moved to another spelling of the same person.
-- store/reviews/corrections.py describes the columns.
CREATE TABLE patient_corrections (
    former_key TEXT NOT NULL,
    dispenser TEXT NOT NULL,
    prescription_number TEXT NOT NULL,
    patient_key TEXT NOT NULL,
    part TEXT NOT NULL,
    former_parts TEXT NOT NULL,
    followed_until TEXT NOT NULL,
    PRIMARY KEY (former_key, dispenser, prescription_number, patient_key, part)
);
CREATE INDEX patient_corrections_by_key ON patient_corrections (patient_key);

-- Rule 29: The clinical alerts that a prescriber knew of when the records stopped causing them, as they were then.
CREATE TABLE ended_alerts (
    patient_id TEXT NOT NULL,
    rule TEXT NOT NULL,
    raised_on TEXT NOT NULL,
    prescriber TEXT NOT NULL,
    noticed_on TEXT NOT NULL,
    is_doubtful BIGINT NOT NULL,
    is_quiet BIGINT NOT NULL,
    has_doubted_fill BIGINT NOT NULL,
    continued_on TEXT NOT NULL,
    last_on TEXT NOT NULL,
    notified_mme_tenths BIGINT NOT NULL,
    was_certain BIGINT NOT NULL,
    is_unsent BIGINT NOT NULL,
    viewed_on TEXT NOT NULL,
    PRIMARY KEY (patient_id, rule, raised_on, prescriber)
);

-- The search for duplicates finds the corrections, so it reads the records again from the first one that was corrected.
UPDATE projections SET passed_seq = (SELECT min(superseded_by_seq) - 1 FROM dispensation_versions), resumes_at = '[0]'
WHERE name = 'proposals' AND passed_seq + 1 >= (SELECT min(superseded_by_seq) FROM dispensation_versions);
