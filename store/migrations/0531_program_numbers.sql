-- Rule 43: The numbers under which a registered treatment program has dispensed. store/dispensing/program_numbers.py describes it.
CREATE TABLE program_numbers (
    number TEXT NOT NULL,
    dispenser TEXT NOT NULL,
    is_program BIGINT NOT NULL,
    requests BIGINT NOT NULL DEFAULT 1,
    is_pending BIGINT NOT NULL DEFAULT 1,
    needs_recount BIGINT NOT NULL DEFAULT 0,
    changed_on TEXT NOT NULL DEFAULT '',
    changed_seq BIGINT NOT NULL DEFAULT 0,
    PRIMARY KEY (number, dispenser)
);
CREATE INDEX program_numbers_pending ON program_numbers (number, dispenser) WHERE is_pending = 1;

INSERT INTO program_numbers (number, dispenser, is_program)
WITH programs AS (
    SELECT dispenser, dea, npi, ncpdp FROM dispensers
    WHERE facility = 'treatment_programme' OR dispenser IN (SELECT dispenser FROM treatment_statuses WHERE status = 'omitted')
)
SELECT n.number, n.dispenser, 1 FROM programs AS d JOIN dispenser_numbers AS n ON n.dispenser = d.dispenser
WHERE n.number IN (d.dea, d.npi, d.ncpdp)
UNION SELECT number, dispenser, 1 FROM number_holders WHERE state = 'held' AND facility = 'treatment_programme'
UNION SELECT s.number, s.dispenser, 1 FROM programs AS d JOIN other_sites AS s ON s.dispenser = d.dispenser
WHERE d.dea = '' AND s.number NOT IN (SELECT number FROM dispenser_numbers);

INSERT INTO program_numbers (number, dispenser, is_program)
SELECT marked.number, coalesce(n.dispenser, ''), 0
FROM (SELECT DISTINCT dispenser AS number FROM dispensations WHERE marks LIKE '%exempt:treatment%') AS marked
LEFT JOIN dispenser_numbers AS n ON n.number = marked.number
WHERE marked.number NOT IN (SELECT number FROM program_numbers);

-- Alerts now count marked records that they ignored, even where no mark changes.
UPDATE program_numbers SET needs_recount = 1,
    changed_on = (SELECT max(received_on) FROM dispensations), changed_seq = (SELECT max(seq) FROM dispensations)
WHERE EXISTS (SELECT 1 FROM dispensations AS r WHERE r.dispenser = program_numbers.number AND r.marks LIKE '%exempt:treatment%');
