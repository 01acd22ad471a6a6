-- Rule 93: The fills that a pharmacy has reported as new in a rejected record. An invalid value is empty.
CREATE TABLE rejected_new_records (
    dispenser TEXT NOT NULL,
    prescription_number TEXT NOT NULL,
    filled_on TEXT NOT NULL,
    fill_number TEXT NOT NULL,
    partial_fill TEXT NOT NULL,
    said_at TEXT NOT NULL,
    seq BIGINT NOT NULL,
    PRIMARY KEY (dispenser, prescription_number, filled_on, fill_number, partial_fill, seq)
);
CREATE INDEX rejected_new_records_by_message ON rejected_new_records (seq);
-- The errors of earlier releases do not tell a new record from the revision of an unknown one. Both count as before, as new.
INSERT INTO rejected_new_records (dispenser, prescription_number, filled_on, fill_number, partial_fill, said_at, seq)
SELECT e.dispenser, e.prescription_number, e.filled_on, e.fill_number, e.partial_fill, min(s.created_at), e.seq
FROM open_errors AS e JOIN submissions AS s ON s.seq = e.seq
WHERE s.is_voided = 0 AND e.prescription_number <> '' AND (e.awaited_change = '[]' OR e.awaited_change LIKE '["new"%')
GROUP BY e.dispenser, e.prescription_number, e.filled_on, e.fill_number, e.partial_fill, e.seq;
