-- name: doubtful_fills
-- The active records of a span that are not plainly in the index. SQL cannot compute a patient key, so it takes the key from the
-- name variant. That fails for a few unusual spellings, and the caller looks at those itself.
SELECT {d.fill} FROM dispensations AS d
WHERE {d.seq in span}
    AND d.state = 'active'
    AND (CAST(substr(d.filled_on, 1, 4) || substr(d.filled_on, 6, 2) AS BIGINT) NOT IN (SELECT month FROM record_months)
    OR (SELECT 1 FROM patient_records AS r
        WHERE r.month = CAST(substr(d.filled_on, 1, 4) || substr(d.filled_on, 6, 2) AS BIGINT)
            AND r.patient_key = (SELECT i.patient_key FROM patient_identities AS i
                WHERE i.born_on = d.patient_born_on AND i.is_animal = CASE d.species WHEN '02' THEN 1 ELSE 0 END
                    AND i.last_name = upper(d.patient_last_name) AND i.first_name = upper(d.patient_first_name)
                    AND i.gender = d.patient_gender AND i.zip = substr(d.patient_zip, 1, 5) LIMIT 1)
            AND {r.fill_key = d.fill_key} AND r.zip = d.patient_zip AND r.days_supply = d.days_supply
            AND r.prescriber = CASE d.prescriber_dea WHEN '' THEN d.prescriber_npi ELSE d.prescriber_dea END
            AND r.written_on = d.written_on
            AND r.product_id = CASE d.ingredients WHEN '' THEN d.product_id ELSE d.ingredients END) IS NULL)

-- name: active_fills
SELECT count(*) AS number FROM dispensations
WHERE {seq in span} AND state = 'active'

-- name: entry
-- One entry of the index, if searches read its month.
SELECT r.month, r.patient_key, r.filled_on, r.dispenser, r.prescription_number, r.fill_number, r.quantity, r.partial_fill,
    r.zip, r.prescriber, r.written_on, r.days_supply, r.product_id, r.has_duty, r.is_imported, NULL AS sold_on
FROM patient_records AS r
WHERE r.month = (SELECT month FROM record_months WHERE month = :month) AND r.patient_key = :patient_key
    AND {r.fill_key = parameters}

-- name: entries
-- One page of the index, and whether each entry plainly belongs to an active record of its patient.
SELECT {r.fill_key}, r.month, r.patient_key,
    (SELECT (SELECT 1 FROM patient_identities AS i
            WHERE i.born_on = d.patient_born_on AND i.is_animal = CASE d.species WHEN '02' THEN 1 ELSE 0 END
                AND i.last_name = upper(d.patient_last_name) AND i.first_name = upper(d.patient_first_name)
                AND i.gender = d.patient_gender AND i.zip = substr(d.patient_zip, 1, 5) AND i.patient_key = r.patient_key)
        FROM dispensations AS d WHERE {d.fill_key = r.fill_key} AND d.state = 'active') AS is_confirmed
FROM patient_records AS r
WHERE (r.month, r.patient_key, r.filled_on, r.dispenser, r.prescription_number, r.fill_number, r.quantity, r.partial_fill)
    > (:month, :patient_key, :filled_on, :dispenser, :prescription_number, :fill_number, :quantity, :partial_fill)
ORDER BY r.month, r.patient_key, r.filled_on, r.dispenser, r.prescription_number, r.fill_number, r.quantity, r.partial_fill
LIMIT :limit

-- name: fill
SELECT {fill}, state FROM dispensations WHERE {fill_key = parameters}

-- name: unread_change
-- Returns a row if the projection has yet to read a message that stored or changed this record.
SELECT seq FROM (
    SELECT seq FROM dispensations WHERE {fill_key = parameters}
    UNION ALL SELECT superseded_by_seq FROM dispensation_versions WHERE {fill_key = parameters}
) AS changes
WHERE seq > (SELECT passed_seq FROM projections WHERE name = 'treatments') OR seq IN (SELECT seq FROM projection_late)
LIMIT 1
