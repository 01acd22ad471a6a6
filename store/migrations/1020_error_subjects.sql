-- Rules 47 and 93: Digests of the patient and the fill of each record that has not taken effect, by which reports find its error.
CREATE TABLE error_subjects (
    subject TEXT NOT NULL,
    seq BIGINT NOT NULL,
    dispenser TEXT NOT NULL,
    prescription_number TEXT NOT NULL,
    filled_on TEXT NOT NULL,
    PRIMARY KEY (subject, seq, dispenser, prescription_number, filled_on)
);
