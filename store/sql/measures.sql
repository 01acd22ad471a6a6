-- name: page_end sqlite
-- The first patient key that is too far on for one page in any of these months. NULL if the rest fits.
SELECT min((SELECT patient_key FROM patient_records WHERE month = CAST(m.key AS INTEGER) AND patient_key > :first
    ORDER BY patient_key LIMIT 1 OFFSET :limit)) AS patient_key
FROM json_each(:months) AS m

-- name: page_end postgres
SELECT min((SELECT patient_key FROM patient_records WHERE month = CAST(m.key AS bigint) AND patient_key > :first
    ORDER BY patient_key LIMIT 1 OFFSET :limit)) AS patient_key
FROM jsonb_each_text(CAST(:months AS jsonb)) AS m

-- name: records sqlite
-- Rule 126: The active records in some ranges of patient keys that may count for a quarter. Each month has the least days' supply.
SELECT r.month, r.patient_key, r.filled_on, r.dispenser, r.prescription_number, r.fill_number, r.quantity, r.partial_fill,
    r.zip, r.prescriber, r.written_on, r.days_supply, r.product_id, r.has_duty, r.is_imported, r.sold_on,
    d.species, d.payment_type, d.marks, d.original,
    d.patient_born_on, d.patient_gender, d.said_at, d.revision, {d.began_as_new}
FROM json_each(:ranges) AS k CROSS JOIN json_each(:months) AS m CROSS JOIN patient_records AS r CROSS JOIN dispensations AS d
WHERE r.month = CAST(m.key AS INTEGER) AND r.patient_key >= k.key AND r.patient_key < k.value
    AND (r.filled_on <= :last_on AND (r.days_supply >= m.value OR r.days_supply = 0) OR r.written_on BETWEEN :first_on AND :last_on)
    AND {d.fill_key = r.fill_key} AND d.state = 'active'

-- name: records postgres
SELECT r.month, r.patient_key, r.filled_on, r.dispenser, r.prescription_number, r.fill_number, r.quantity, r.partial_fill,
    r.zip, r.prescriber, r.written_on, r.days_supply, r.product_id, r.has_duty, r.is_imported, r.sold_on,
    d.species, d.payment_type, d.marks, d.original,
    d.patient_born_on, d.patient_gender, d.said_at, d.revision, {d.began_as_new}
FROM jsonb_each_text(CAST(:ranges AS jsonb)) AS k CROSS JOIN jsonb_each_text(CAST(:months AS jsonb)) AS m
CROSS JOIN LATERAL (SELECT * FROM patient_records
    WHERE month = CAST(m.key AS bigint) AND patient_key >= k.key AND patient_key < k.value
        AND (filled_on <= :last_on AND (days_supply >= CAST(m.value AS bigint) OR days_supply = 0)
            OR written_on BETWEEN :first_on AND :last_on) OFFSET 0) AS r
CROSS JOIN LATERAL (SELECT * FROM dispensations AS d WHERE {d.fill_key = r.fill_key} OFFSET 0) AS d
WHERE d.state = 'active'

-- name: unread_beyond
SELECT seq FROM dispensations WHERE seq > :passed_seq ORDER BY seq LIMIT 1 OFFSET :skipped

-- name: unread
-- A record of these days that the projection has not read in its present version. The order makes PostgreSQL use the index.
SELECT seq FROM (
    SELECT seq FROM dispensations
    WHERE seq > :passed_seq AND filled_on >= :from_on AND (filled_on <= :last_on OR written_on <= :last_on) ORDER BY seq LIMIT 1
) AS first_unread
UNION ALL
SELECT d.seq FROM projection_late AS l CROSS JOIN dispensations AS d
WHERE d.seq = l.seq AND d.filled_on >= :from_on AND (d.filled_on <= :last_on OR d.written_on <= :last_on)
LIMIT 1

-- name: rebuilding
SELECT name FROM projections WHERE name IN ('treatments', 'patient_keys') AND rebuild_to IS NOT NULL

-- name: accounts sqlite
-- The open accounts with the name on the approved form, page by page.
SELECT a.no, a.account_id, a.role, a.first_name, a.last_name, r.applicant ->> 'last_name' AS approved_name,
    r.applicant ->> 'first_name' AS approved_first_name
FROM accounts AS a JOIN registrations AS r ON r.registration_id = a.account_id
WHERE a.no > :after AND a.state IN ('active', 'suspended') ORDER BY a.no LIMIT :limit

-- name: accounts postgres
SELECT a.no, a.account_id, a.role, a.first_name, a.last_name, CAST(r.applicant AS jsonb) ->> 'last_name' AS approved_name,
    CAST(r.applicant AS jsonb) ->> 'first_name' AS approved_first_name
FROM accounts AS a JOIN registrations AS r ON r.registration_id = a.account_id
WHERE a.no > :after AND a.state IN ('active', 'suspended') ORDER BY a.no LIMIT :limit
