-- name: in_use sqlite
-- The other numbers of these registered dispensers under which records are stored, and only theirs.
SELECT own.number, other.number AS other_number
FROM json_each(:numbers) AS asked CROSS JOIN dispenser_numbers AS own CROSS JOIN dispenser_numbers AS other
WHERE own.number = asked.value AND other.dispenser = own.dispenser AND other.number <> own.number
  AND EXISTS (SELECT 1 FROM dispensations WHERE dispensations.dispenser = other.number)
  AND (SELECT count(*) FROM number_holders AS h WHERE h.number = other.number AND h.dispenser <> own.dispenser AND h.state = 'held') = 0

-- name: in_use postgres
SELECT own.number, other.number AS other_number
FROM jsonb_array_elements_text(CAST(:numbers AS jsonb)) AS asked(value)
CROSS JOIN LATERAL (SELECT number, dispenser FROM dispenser_numbers WHERE number = asked.value OFFSET 0) AS own
CROSS JOIN LATERAL (SELECT number FROM dispenser_numbers WHERE dispenser = own.dispenser AND number <> own.number OFFSET 0) AS other
CROSS JOIN LATERAL (SELECT 1 FROM dispensations WHERE dispensations.dispenser = other.number LIMIT 1) AS used
WHERE (SELECT count(*) FROM number_holders AS h WHERE h.number = other.number AND h.dispenser <> own.dispenser AND h.state = 'held') = 0

-- name: owners
SELECT number, dispenser FROM dispenser_numbers WHERE number {in texts :numbers}

-- name: equivalents sqlite
-- Rule 49: The records of some fills under any registered number of the dispenser. Each item of the JSON list has a key, the
-- list of its prescription number's spellings, and its own index. Records that another dispenser stored while it had one of
-- those numbers are left out.
SELECT asked.value ->> 7 AS asked_index, d.dispenser, d.prescription_number, d.state, d.patient_last_name, d.patient_born_on,
    d.product_id
FROM json_each(:asked) AS asked CROSS JOIN dispensations AS d
WHERE d.dispenser IN (
    SELECT asked.value ->> 0
    UNION ALL
    SELECT other.number FROM dispenser_numbers AS own CROSS JOIN dispenser_numbers AS other
    WHERE own.number = asked.value ->> 0 AND other.dispenser = own.dispenser AND other.number <> own.number
) AND d.prescription_number IN (SELECT value FROM json_each(asked.value, '$[6]')) AND d.filled_on = asked.value ->> 2
  AND d.fill_number = asked.value ->> 3 AND d.quantity = asked.value ->> 4 AND d.partial_fill = asked.value ->> 5
  AND d.marks <> 'moved' AND coalesce((
    SELECT h.dispenser = (SELECT n.dispenser FROM dispenser_numbers AS n WHERE n.number = asked.value ->> 0) FROM number_holders AS h
    WHERE h.number = d.dispenser AND h.state = 'held' AND h.since_seq <= d.seq
      AND (SELECT count(*) FROM dispensation_versions AS v WHERE {v.fill_key = d.fill_key} AND v.seq < h.since_seq) = 0
    ORDER BY h.since_seq DESC LIMIT 1), true)

-- name: equivalents postgres
SELECT CAST(asked.value ->> 7 AS bigint) AS asked_index, d.dispenser, d.prescription_number, d.state, d.patient_last_name,
    d.patient_born_on, d.product_id
FROM jsonb_array_elements(CAST(:asked AS jsonb)) AS asked(value) CROSS JOIN LATERAL (
    SELECT asked.value ->> 0 AS number
    UNION ALL
    SELECT other.number FROM dispenser_numbers AS own CROSS JOIN dispenser_numbers AS other
    WHERE own.number = asked.value ->> 0 AND other.dispenser = own.dispenser AND other.number <> own.number
) AS pharmacy CROSS JOIN jsonb_array_elements_text(asked.value -> 6) AS spelling(number) CROSS JOIN LATERAL (
    SELECT {fill_key}, state, patient_last_name, patient_born_on, product_id, seq FROM dispensations
    WHERE dispenser = pharmacy.number AND prescription_number = spelling.number AND filled_on = asked.value ->> 2
      AND fill_number = CAST(asked.value ->> 3 AS bigint) AND quantity = asked.value ->> 4
      AND partial_fill = CAST(asked.value ->> 5 AS bigint) AND marks <> 'moved'
    OFFSET 0
) AS d
WHERE coalesce((
    SELECT h.dispenser = (SELECT n.dispenser FROM dispenser_numbers AS n WHERE n.number = asked.value ->> 0) FROM number_holders AS h
    WHERE h.number = d.dispenser AND h.state = 'held' AND h.since_seq <= d.seq
      AND (SELECT count(*) FROM dispensation_versions AS v WHERE {v.fill_key = d.fill_key} AND v.seq < h.since_seq) = 0
    ORDER BY h.since_seq DESC LIMIT 1), true)
