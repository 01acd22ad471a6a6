-- Rule 47: The errors and warnings for which a submission's status report has no room, as compressed JSON lists.
CREATE TABLE unlisted_faults (
    seq BIGINT NOT NULL,
    part BIGINT NOT NULL,
    faults {blob} NOT NULL,
    PRIMARY KEY (seq, part)
);
