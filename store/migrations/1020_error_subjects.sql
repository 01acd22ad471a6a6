-- Rules 47 and 93: A patient report finds the open errors that concern it by a digest of the patient, or by the prescription.
CREATE TABLE error_subjects (
    subject TEXT NOT NULL,
    seq BIGINT NOT NULL,
    dispenser TEXT NOT NULL,
    prescription_number TEXT NOT NULL,
    filled_on TEXT NOT NULL,
    ends_on TEXT NOT NULL,
    PRIMARY KEY (subject, seq, dispenser, prescription_number, filled_on)
);
CREATE INDEX open_errors_by_prescription ON open_errors (ltrim(replace(prescription_number, ',', ''), '0'), dispenser)
    WHERE corrected_at IS NULL;
