-- What is known about treatment programs besides the facility type (rule 98). store/dispensing/treatment_statuses.py describes it.
CREATE TABLE treatment_statuses (
    dispenser TEXT NOT NULL,
    number TEXT NOT NULL,
    status TEXT NOT NULL,
    PRIMARY KEY (dispenser, number)
);

CREATE INDEX IF NOT EXISTS dispensations_of_programs ON dispensations (dispenser) WHERE marks LIKE '%exempt:treatment%';

INSERT INTO treatment_statuses (dispenser, number, status)
SELECT DISTINCT dispenser, '', 'exemption' FROM dispenser_exemptions WHERE reason = 'treatment';

-- Each holder of a number with marked records may be a program, unless a program is already known to have given the number up.
INSERT INTO treatment_statuses (dispenser, number, status)
SELECT DISTINCT coalesce(holders.dispenser, ''), CASE WHEN holders.dispenser IS NULL THEN marked.number ELSE '' END, 'records'
FROM (
    SELECT dispenser AS number FROM dispensations WHERE marks LIKE '%exempt:treatment%'
    UNION SELECT dispenser FROM dispensation_versions WHERE marks LIKE '%exempt:treatment%'
) AS marked
LEFT JOIN (
    SELECT number, dispenser FROM dispenser_numbers UNION SELECT number, dispenser FROM number_holders WHERE state = 'held'
) AS holders ON holders.number = marked.number
WHERE NOT EXISTS (SELECT 1 FROM number_holders AS h
    WHERE h.number = marked.number AND h.state = 'held' AND h.facility = 'treatment_programme')
ON CONFLICT (dispenser, number) DO NOTHING;
