-- Rule 98: The column facility is empty both for the type 'none' and for no type. A repeated 'none' must decide nothing.
ALTER TABLE dispensers ADD COLUMN has_type_none BIGINT NOT NULL DEFAULT 0;
UPDATE dispensers SET has_type_none = 1
WHERE facility = '' AND dispenser IN (SELECT dispenser FROM treatment_statuses WHERE status = 'denied');

-- Only an answer to a sign of a treatment program ends its protection. The status 'unasked' exists only in this script.
UPDATE treatment_statuses SET status = 'records' WHERE status = 'overruled';

-- A denial that dispenser.registered stored last may have come from a script that only repeated its entry.
UPDATE treatment_statuses SET status = 'unasked'
WHERE status = 'denied' AND 'dispenser.registered' = (
    SELECT a.act FROM dispenser_numbers AS n CROSS JOIN audit AS a
    WHERE n.dispenser = treatment_statuses.dispenser AND a.record = n.number AND a.record <> '' AND a.outcome = 'done'
        AND a.act IN ('dispenser.registered', 'dispenser.changed') AND a.changes LIKE '%treatment_statuses.put"%'
    ORDER BY a.no DESC LIMIT 1);

-- Such a message has ended a protection if its reply said so, or if it denied an existing entry by giving it a facility type.
UPDATE treatment_statuses SET status = 'omitted'
WHERE status = 'unasked' AND EXISTS (
    SELECT 1 FROM dispensers AS d CROSS JOIN dispenser_numbers AS n CROSS JOIN audit AS a
    WHERE d.dispenser = treatment_statuses.dispenser AND n.dispenser = d.dispenser AND a.record = n.number AND a.record <> ''
        AND a.act = 'dispenser.registered' AND a.changes LIKE '%treatment_statuses.put"%'
        AND (EXISTS (SELECT 1 FROM inbox AS i
                WHERE i.sender = a.actor AND i.message_id = a.message_id AND i.answer LIKE '%can now see stored fills%')
            OR (d.facility <> '' AND EXISTS (SELECT 1 FROM audit AS earlier
                WHERE earlier.record = n.number AND earlier.record <> '' AND earlier.no < a.no AND earlier.act = 'dispenser.changed'))));

-- Any other denial stays if a sign must have come before it. A denied dispenser's records get no mark, and an exemption replaces a denial.
UPDATE treatment_statuses SET status = 'lapsed'
WHERE status IN ('typed', 'unasked') OR (status = 'denied'
    AND dispenser NOT IN (SELECT dispenser FROM dispenser_exemptions WHERE reason = 'treatment')
    AND dispenser NOT IN (SELECT dispenser FROM number_holders WHERE facility = 'treatment_programme')
    AND NOT EXISTS (SELECT 1 FROM dispenser_numbers AS n CROSS JOIN dispensations AS r
        WHERE n.dispenser = treatment_statuses.dispenser AND r.dispenser = n.number AND r.marks LIKE '%exempt:treatment%')
    AND NOT EXISTS (SELECT 1 FROM dispenser_numbers AS n CROSS JOIN audit AS a CROSS JOIN inbox AS i
        WHERE n.dispenser = treatment_statuses.dispenser AND a.record = n.number AND a.record <> '' AND a.act = 'dispenser.changed'
            AND i.sender = a.actor AND i.message_id = a.message_id AND i.answer LIKE '%can now see stored fills%'));

INSERT INTO treatment_statuses (dispenser, number, status)
SELECT DISTINCT dispenser, '', 'exemption' FROM dispenser_exemptions WHERE reason = 'treatment'
ON CONFLICT (dispenser, number) DO UPDATE SET status = excluded.status WHERE treatment_statuses.status = 'lapsed';

-- These records are signs: a marked one, methadone whose DSP24 is 02, and one in JSON that has the dispenser type 05.
-- The fourth character of a record in ASAP is its separator, and its DSP segment ends where PRE begins.
INSERT INTO treatment_statuses (dispenser, number, status)
WITH json_start AS (
{sqlite_only}    SELECT char(123) AS brace
{postgres_only}    SELECT chr(123) AS brace
), methadone AS (
    SELECT ndc FROM drugs WHERE lower(CASE WHEN ingredient = '' THEN name ELSE ingredient END) LIKE '%methadone%'
), candidates AS (
    SELECT dispenser, substr(original, 4, 1) AS separator, original FROM dispensations
    WHERE state = 'active'
        AND (product_id IN (SELECT ndc FROM methadone)
            OR substr(product_id, 1, abs(length(product_id) - 2)) IN (SELECT ndc FROM methadone))
), tails AS (
    SELECT dispenser, separator,
{sqlite_only}        substr(original, instr(original, 'DSP' || separator)) AS tail
{postgres_only}        substr(original, strpos(original, 'DSP' || separator)) AS tail
    FROM candidates WHERE substr(original, 1, 1) <> (SELECT brace FROM json_start)
), segments AS (
    SELECT dispenser, separator,
{sqlite_only}        substr(tail, 1, instr(tail, 'PRE' || separator)) AS segment
{postgres_only}        substr(tail, 1, strpos(tail, 'PRE' || separator)) AS segment
    FROM tails
), treatment_types AS (
    SELECT dispenser,
{sqlite_only}        ('[' || replace(json_quote(replace(replace(segment, separator, char(31)), char(92), '')), char(92) || 'u001f', '","') || ']') ->> 24 AS code
{postgres_only}        split_part(segment, separator, 25) AS code
    FROM segments
), signs AS (
    SELECT dispenser AS number FROM dispensations WHERE marks LIKE '%exempt:treatment%'
    UNION SELECT dispenser FROM treatment_types WHERE ltrim(code, ' 0') LIKE '2%'
    UNION SELECT dispenser FROM candidates WHERE replace(original, ' ', '') LIKE '%"treatment_type":"02"%'
    UNION SELECT dispenser FROM dispensations
    WHERE state = 'active' AND '05' = CASE
        WHEN substr(original, 1, 1) = (SELECT brace FROM json_start) AND original LIKE '%"05"%' AND original NOT LIKE '%u0000%'
        THEN CAST(original AS {json}) -> 'dispenser' -> 'details' ->> 'type' END
)
SELECT DISTINCT coalesce(holders.dispenser, ''), CASE WHEN holders.dispenser IS NULL THEN signs.number ELSE '' END, 'records'
FROM signs LEFT JOIN (
    SELECT number, dispenser FROM dispenser_numbers UNION SELECT number, dispenser FROM number_holders WHERE state = 'held'
) AS holders ON holders.number = signs.number
WHERE NOT EXISTS (SELECT 1 FROM number_holders AS h
    WHERE h.number = signs.number AND h.state = 'held' AND h.facility = 'treatment_programme')
ON CONFLICT (dispenser, number) DO UPDATE SET status = excluded.status WHERE treatment_statuses.status = 'lapsed';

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
        UNION SELECT dispenser FROM treatment_statuses WHERE status NOT IN ('denied', 'lapsed'))
    AND EXISTS (SELECT 1 FROM dispensations AS r WHERE r.dispenser = site.number AND r.state = 'active')
ON CONFLICT (dispenser, number) DO UPDATE SET status = excluded.status WHERE treatment_statuses.status = 'lapsed';
