-- What is known about treatment programs besides the facility type (rule 98). store/dispensing/treatment_statuses.py describes it.
CREATE TABLE treatment_statuses (
    dispenser TEXT NOT NULL,
    number TEXT NOT NULL,
    status TEXT NOT NULL,
    PRIMARY KEY (dispenser, number)
);

CREATE TABLE other_sites (
    dispenser TEXT NOT NULL,
    number TEXT NOT NULL,
    PRIMARY KEY (dispenser, number)
);

CREATE INDEX registrants_by_npi ON registrants (npi);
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

-- A facility type counts as decided if a message has set the entry, and no import is known to have changed it since.
INSERT INTO treatment_statuses (dispenser, number, status)
SELECT d.dispenser, '', 'typed' FROM dispensers AS d
WHERE d.facility IN ('institutional', 'licensed_facility')
    AND EXISTS (SELECT 1 FROM dispenser_numbers AS n CROSS JOIN audit AS a
        WHERE n.dispenser = d.dispenser AND a.record = n.number AND a.record <> '' AND a.outcome = 'done'
            AND a.act IN ('dispenser.registered', 'dispenser.changed'))
    AND NOT EXISTS (SELECT 1 FROM inbox WHERE inbox.seq = d.seq AND inbox.kind = 'import.dispensers')
    AND NOT EXISTS (SELECT 1 FROM origins WHERE origins.seq = d.seq AND origins.kind = 'import.dispensers')
ON CONFLICT (dispenser, number) DO NOTHING;

INSERT INTO other_sites (dispenser, number)
SELECT dispenser, number FROM submission_pharmacies EXCEPT SELECT dispenser, number FROM dispenser_numbers;

-- The other sites of each dispenser that is or may be a program.
INSERT INTO treatment_statuses (dispenser, number, status)
SELECT DISTINCT coalesce(n.dispenser, ''), CASE WHEN n.dispenser IS NULL THEN site.number ELSE '' END, 'shared'
FROM (
    SELECT dispenser, number FROM other_sites
    UNION SELECT d.dispenser, r.number FROM dispensers AS d JOIN registrants AS r ON r.npi = d.npi WHERE d.npi <> ''
    EXCEPT SELECT dispenser, number FROM dispenser_numbers
    EXCEPT SELECT dispenser, number FROM number_holders WHERE state <> 'erased'
) AS site
LEFT JOIN dispenser_numbers AS n ON n.number = site.number
WHERE site.dispenser IN (
        SELECT dispenser FROM dispensers WHERE facility = 'treatment_programme'
        UNION SELECT dispenser FROM treatment_statuses WHERE status <> 'typed')
    AND EXISTS (SELECT 1 FROM dispensations AS r WHERE r.dispenser = site.number AND r.state = 'active')
ON CONFLICT (dispenser, number) DO NOTHING;
