-- The last day on which a sender's submission for a dispenser was rejected because it may not report for it (rule 61).
CREATE TABLE unauthorized_submissions (
    dispenser TEXT NOT NULL,
    sender TEXT NOT NULL,
    rejected_on TEXT NOT NULL,
    PRIMARY KEY (dispenser, sender)
);
CREATE INDEX unauthorized_submissions_by_day ON unauthorized_submissions (rejected_on);
