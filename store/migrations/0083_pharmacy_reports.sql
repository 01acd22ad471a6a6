-- The address of the person who sent a submission through a portal. Empty: the sender acted itself.
-- Pharmacies share a portal, so each person has separate transaction numbers (check F11).
ALTER TABLE submissions ADD COLUMN contact TEXT NOT NULL DEFAULT '';
DROP INDEX submissions_by_transaction;
CREATE UNIQUE INDEX submissions_by_transaction ON submissions (sender, transaction_control, contact)
    WHERE verdict IN ('accepted', 'partly_accepted', 'zero_report');
CREATE INDEX submissions_by_contact ON submissions (contact, no) WHERE contact <> '';

-- The registered pharmacies on which a submission reports (rule 47). number is what the submission calls the pharmacy, and
-- is_alone says that it names no other.
CREATE TABLE submission_pharmacies (
    dispenser TEXT NOT NULL,
    submission_no BIGINT NOT NULL,
    number TEXT NOT NULL,
    seq BIGINT NOT NULL,
    is_alone BIGINT NOT NULL,
    PRIMARY KEY (dispenser, submission_no, number)
) {clustered};
INSERT INTO submission_pharmacies (dispenser, submission_no, number, seq, is_alone)
SELECT DISTINCT n.dispenser, named.no, named.number, named.seq, 0
FROM (SELECT s.no, s.seq, s.sender, coalesce(nullif(CAST(value AS {json}) ->> 'dea', ''),
        nullif(CAST(value AS {json}) ->> 'npi', ''), CAST(value AS {json}) ->> 'ncpdp') AS number
    FROM submissions AS s CROSS JOIN {texts_in}(CAST(s.report AS {json}) -> 'pharmacies') AS value) AS named
JOIN dispenser_numbers AS n ON n.number = named.number
JOIN dispenser_submitters AS d ON d.dispenser = n.dispenser AND d.sender = named.sender;
