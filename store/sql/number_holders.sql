-- name: entry
SELECT dea, npi, ncpdp, facility FROM dispensers WHERE dispenser = :dispenser

-- name: of_number
-- The holders of a number, the latest first.
SELECT dispenser, since_seq FROM number_holders WHERE number = :number AND state <> 'erased' ORDER BY since_seq DESC

-- name: of_dispensers
-- The numbers that these dispensers have had, each with the dispenser that it identifies now.
SELECT h.dispenser, h.number, (SELECT n.dispenser FROM dispenser_numbers AS n WHERE n.number = h.number) AS identifies,
    (SELECT count(*) FROM number_holders AS o
        WHERE o.number = h.number AND o.dispenser <> h.dispenser AND o.state = 'held') AS other_holders
FROM number_holders AS h
WHERE h.dispenser {in texts :dispensers} AND h.state <> 'erased'

-- name: put
INSERT INTO number_holders (number, since_seq, dispenser, facility, state) VALUES (:number, :since_seq, :dispenser, :facility, :state)
ON CONFLICT (number, since_seq, dispenser) DO UPDATE SET facility = excluded.facility, state = excluded.state

-- name: set_state
UPDATE number_holders SET state = :state WHERE number = :number AND since_seq = :since_seq AND dispenser = :dispenser

-- name: release
DELETE FROM dispenser_numbers WHERE number = :number AND dispenser = :dispenser

-- name: used_since
-- A record that was first stored under this number with a message from since_seq on.
SELECT d.seq FROM dispensations AS d
WHERE d.dispenser = :dispenser AND d.seq + 0 >= :since_seq
    AND (SELECT count(*) FROM dispensation_versions AS v WHERE {v.fill_key = d.fill_key} AND v.seq < :since_seq) = 0
LIMIT 1

-- name: active_of_owner
-- An active record under this number that belongs to this dispenser.
SELECT d.seq FROM dispensations AS d
WHERE d.dispenser = :number AND d.state = 'active' AND :owner = coalesce(
    (SELECT h.dispenser FROM number_holders AS h
        WHERE h.number = d.dispenser AND h.state = 'held' AND h.since_seq <= d.seq
            AND (SELECT count(*) FROM dispensation_versions AS v WHERE {v.fill_key = d.fill_key} AND v.seq < h.since_seq) = 0
        ORDER BY h.since_seq DESC LIMIT 1),
    (SELECT n.dispenser FROM dispenser_numbers AS n WHERE n.number = d.dispenser))
LIMIT 1

-- name: keep_protected
UPDATE number_holders SET facility = 'treatment_programme' WHERE number = :number AND dispenser = :dispenser

-- name: given_up_as
SELECT since_seq FROM number_holders
WHERE number = :number AND dispenser = :dispenser AND state = 'held' AND facility = :facility LIMIT 1

-- name: treatment_programs
-- Rule 98: The protected ones among these numbers. Each holder of a number gives 1 if it is or may be a program, 0 if it was
-- decided not to be one, and otherwise NULL. If no holder gives an answer, the marks of the records do.
SELECT asked.value AS number FROM {texts :numbers} AS asked
WHERE (SELECT s.status FROM treatment_statuses AS s WHERE s.dispenser = '' AND s.number = asked.value) IN ('records', 'shared')
    OR coalesce(
        (SELECT max(CASE
            WHEN 'treatment_programme' IN (holder.facility, (SELECT d.facility FROM dispensers AS d WHERE d.dispenser = holder.dispenser)) THEN 1
            ELSE (SELECT CASE WHEN s.status NOT IN ('denied', 'typed', 'overruled', 'lapsed') THEN 1
                    WHEN 'denied' IN (s.status, holder.facility) THEN 0 END
                FROM treatment_statuses AS s WHERE s.dispenser = holder.dispenser AND s.number = '') END)
        FROM (SELECT n.dispenser, '' AS facility FROM dispenser_numbers AS n WHERE n.number = asked.value
            UNION ALL SELECT h.dispenser, h.facility FROM number_holders AS h WHERE h.number = asked.value AND h.state = 'held') AS holder),
        (SELECT 1 FROM dispensations AS r WHERE r.dispenser = asked.value AND r.marks LIKE '%exempt:treatment%' LIMIT 1)) = 1

-- name: fills sqlite
-- The records of some fills, with their owners. Each item of the JSON list has the columns of the key without the quantity.
SELECT {d.fill_key}, d.state, d.marks, d.patient_last_name, d.patient_born_on, coalesce(
    (SELECT h.dispenser FROM number_holders AS h
        WHERE h.number = d.dispenser AND h.state = 'held' AND h.since_seq <= d.seq
            AND NOT EXISTS (SELECT 1 FROM dispensation_versions AS v WHERE {v.fill_key = d.fill_key} AND v.seq < h.since_seq)
        ORDER BY h.since_seq DESC LIMIT 1),
    (SELECT n.dispenser FROM dispenser_numbers AS n WHERE n.number = d.dispenser), '') AS owner,
    (SELECT group_concat(DISTINCT v.patient_born_on) FROM dispensation_versions AS v WHERE {v.fill_key = d.fill_key}) AS earlier_births,
    d.basis = 'revise' AND 0 = (
        SELECT count(*) FROM dispensation_versions AS v WHERE {v.fill_key = d.fill_key} AND v.status = 'new') AS lacks_original
FROM json_each(:fills) AS asked CROSS JOIN dispensations AS d
WHERE d.dispenser = asked.value ->> 0 AND d.prescription_number = asked.value ->> 1 AND d.filled_on = asked.value ->> 2
    AND d.fill_number = asked.value ->> 3 AND d.partial_fill = asked.value ->> 4

-- name: fills postgres
SELECT {d.fill_key}, d.state, d.marks, d.patient_last_name, d.patient_born_on, coalesce(
    (SELECT h.dispenser FROM number_holders AS h
        WHERE h.number = d.dispenser AND h.state = 'held' AND h.since_seq <= d.seq
            AND (SELECT count(*) FROM dispensation_versions AS v WHERE {v.fill_key = d.fill_key} AND v.seq < h.since_seq) = 0
        ORDER BY h.since_seq DESC LIMIT 1),
    (SELECT n.dispenser FROM dispenser_numbers AS n WHERE n.number = d.dispenser), '') AS owner,
    (SELECT string_agg(DISTINCT v.patient_born_on, ',') FROM dispensation_versions AS v WHERE {v.fill_key = d.fill_key}) AS earlier_births,
    d.basis = 'revise' AND 0 = (
        SELECT count(*) FROM dispensation_versions AS v WHERE {v.fill_key = d.fill_key} AND v.status = 'new') AS lacks_original
FROM jsonb_array_elements(CAST(:fills AS jsonb)) AS asked(value) CROSS JOIN LATERAL (
    SELECT {fill_key}, state, marks, patient_last_name, patient_born_on, seq, basis FROM dispensations
    WHERE dispenser = asked.value ->> 0 AND prescription_number = asked.value ->> 1 AND filled_on = asked.value ->> 2
        AND fill_number = CAST(asked.value ->> 3 AS BIGINT) AND partial_fill = CAST(asked.value ->> 4 AS BIGINT) OFFSET 0
) AS d

-- name: aliases sqlite
-- The other numbers of those dispensers that have one of these numbers. Unless a dispenser has ever changed one, a number is
-- left out if it has neither records nor open errors.
SELECT own.number, other.number AS other_number
FROM json_each(:numbers) AS asked CROSS JOIN dispenser_numbers AS own CROSS JOIN dispenser_numbers AS other
WHERE own.number = asked.value AND other.dispenser = own.dispenser AND other.number <> own.number
    AND (EXISTS (SELECT 1 FROM number_holders AS h WHERE h.dispenser = own.dispenser AND h.state <> 'erased')
        OR EXISTS (SELECT 1 FROM open_errors AS e WHERE e.dispenser = other.number AND e.corrected_at IS NULL)
        OR EXISTS (SELECT 1 FROM dispensations AS d WHERE d.dispenser = other.number))

-- name: aliases postgres
SELECT own.number, other.number AS other_number
FROM jsonb_array_elements_text(CAST(:numbers AS jsonb)) AS asked(value)
CROSS JOIN LATERAL (SELECT number, dispenser FROM dispenser_numbers WHERE number = asked.value OFFSET 0) AS own
CROSS JOIN LATERAL (SELECT number FROM dispenser_numbers WHERE dispenser = own.dispenser AND number <> own.number OFFSET 0) AS other
WHERE coalesce(
    (SELECT 1 FROM number_holders WHERE dispenser = own.dispenser AND state <> 'erased' LIMIT 1),
    (SELECT 1 FROM open_errors WHERE dispenser = other.number AND corrected_at IS NULL ORDER BY prescription_number LIMIT 1),
    (SELECT 1 FROM dispensations WHERE dispenser = other.number ORDER BY prescription_number LIMIT 1)) = 1

-- name: holders
-- Rule 48: The dispenser that each of these numbers identifies, and how many others have had the number.
SELECT n.number, n.dispenser,
    (SELECT count(*) FROM number_holders AS h WHERE h.number = n.number AND h.dispenser <> n.dispenser) AS other_holders
FROM dispenser_numbers AS n WHERE n.number {in texts :numbers}
