-- name: of_keys sqlite
-- Rule 88: The active records of some patient keys between two days. This needs one index search for each key and month.
SELECT {d.fill}, d.payment_type, d.original, d.state, d.revision, d.received_on, d.said_at, {d.began_as_new}
FROM json_each(:keys) AS k CROSS JOIN record_months AS m CROSS JOIN patient_records AS r CROSS JOIN dispensations AS d
WHERE m.month >= :from_month AND m.month <= :to_month AND r.month = m.month AND r.patient_key = k.value
    AND r.filled_on >= :from_on AND r.filled_on <= :to_on AND {d.fill_key = r.fill_key} AND d.state = 'active'
ORDER BY r.filled_on DESC LIMIT :limit

-- name: of_keys postgres
-- The index entries are sorted first, so that no record past the limit is read.
SELECT {d.fill}, d.payment_type, d.original, d.state, d.revision, d.received_on, d.said_at, {d.began_as_new}
FROM (SELECT r.* FROM jsonb_array_elements_text(CAST(:keys AS jsonb)) AS k(value)
    CROSS JOIN LATERAL (SELECT * FROM patient_records WHERE patient_key || '' = k.value
        AND month + 0 >= :from_month AND month + 0 <= :to_month AND filled_on >= :from_on AND filled_on <= :to_on OFFSET 0) AS r
    ORDER BY r.filled_on DESC) AS r
CROSS JOIN LATERAL (SELECT * FROM dispensations AS d WHERE {d.fill_key = r.fill_key} OFFSET 0) AS d
WHERE d.state = 'active'
ORDER BY r.filled_on DESC LIMIT :limit

-- name: newest sqlite
-- The newest active record of each written form under some patient keys. SQLite takes all columns from the row with the maximum.
SELECT d.dispenser, d.prescription_number, max(d.filled_on) AS filled_on, d.fill_number, d.quantity, d.partial_fill,
    {d.fill_patient}, d.original
FROM json_each(:keys) AS k CROSS JOIN record_months AS m CROSS JOIN patient_records AS r CROSS JOIN dispensations AS d
WHERE r.month = m.month AND r.patient_key = k.value AND {d.fill_key = r.fill_key} AND d.state = 'active'
GROUP BY 7, 8, 9, 10, 11, 12

-- name: newest postgres
SELECT DISTINCT ON (7, 8, 9, 10, 11, 12) {d.fill_key}, {d.fill_patient}, d.original
FROM jsonb_array_elements_text(CAST(:keys AS jsonb)) AS k(value)
CROSS JOIN LATERAL (SELECT * FROM patient_records WHERE patient_key || '' = k.value OFFSET 0) AS r
CROSS JOIN LATERAL (SELECT * FROM dispensations AS d WHERE {d.fill_key = r.fill_key} OFFSET 0) AS d
WHERE d.state = 'active'
ORDER BY 7, 8, 9, 10, 11, 12, d.filled_on DESC, 1, 2, 4, 5, 6

-- name: unread_messages sqlite
-- The last message that the projection has passed, the newest one, the first with unread records, and the first that stored
-- records after it was passed.
-- After an upgrade, unkeyed_seq is the first message with records until all records have their present patient keys.
SELECT passed_seq, (SELECT coalesce(max(seq), 0) FROM inbox) AS newest_seq,
    (SELECT min(seq) FROM dispensations WHERE seq > passed_seq) AS unread_seq,
    (SELECT min(l.seq) FROM projection_late AS l
        WHERE l.is_parked = 0 AND (SELECT state FROM inbox WHERE seq = l.seq) = 'done') AS late_seq,
    (SELECT (SELECT min(seq) FROM dispensations) FROM projections WHERE name = 'patient_keys' AND rebuild_to IS NOT NULL) AS unkeyed_seq
FROM projections WHERE name = 'treatments'

-- name: unread_messages postgres
-- unread_seq is any message that may have unread records. The first entry of their index may be hidden behind all those of an open
-- transaction, so this goes by the messages.
SELECT passed_seq, (SELECT coalesce(max(seq), 0) FROM inbox) AS newest_seq,
    coalesce(
        (SELECT min(seq) FROM origins WHERE seq > passed_seq),
        (SELECT i.seq FROM inbox AS i WHERE i.seq > passed_seq
            AND (SELECT d.seq FROM dispensations AS d WHERE d.seq = i.seq ORDER BY d.seq, d.patient_born_on LIMIT 1) IS NOT NULL
        ORDER BY i.seq LIMIT 1)
    ) AS unread_seq,
    (SELECT min(l.seq) FROM projection_late AS l
        WHERE l.is_parked = 0 AND (SELECT state FROM inbox WHERE seq = l.seq) = 'done') AS late_seq,
    (SELECT (SELECT min(seq) FROM dispensations) FROM projections WHERE name = 'patient_keys' AND rebuild_to IS NOT NULL) AS unkeyed_seq
FROM projections WHERE name = 'treatments'

-- name: unread
-- Rule 90: The newest records of all people. The projection has not read these records yet.
SELECT {fill}, payment_type, original, state, revision, received_on, said_at, {d.began_as_new}
FROM dispensations AS d
WHERE seq > :after AND seq <= :upto AND state = 'active' AND filled_on >= :from_on AND filled_on <= :to_on

-- name: received_at
-- A rebuild also reads messages that the inbox has forgotten.
SELECT received_at FROM inbox WHERE seq = :seq UNION ALL SELECT received_at FROM origins WHERE seq = :seq

-- name: of_prescriber sqlite
-- Rules 100, 102: The active records of a month under a prescriber's numbers.
SELECT {d.fill}, d.payment_type, d.original, d.state, d.revision, d.received_on, d.said_at, {d.began_as_new}
FROM patient_records AS r INDEXED BY patient_records_by_prescriber CROSS JOIN dispensations AS d
WHERE r.month = :month AND r.prescriber IN (SELECT value FROM json_each(:numbers)) AND r.prescriber <> ''
    AND r.filled_on >= :from_on AND r.filled_on <= :to_on
    AND {d.fill_key = r.fill_key} AND d.state = 'active'

-- name: of_prescriber postgres
-- The subquery hides the month from the planner. A month that is newer than the statistics would look empty, and be read whole.
SELECT {d.fill}, d.payment_type, d.original, d.state, d.revision, d.received_on, d.said_at, {d.began_as_new}
FROM jsonb_array_elements_text(CAST(:numbers AS jsonb)) AS k(value)
CROSS JOIN LATERAL (SELECT * FROM patient_records WHERE month = (SELECT CAST(:month AS bigint))
    AND prescriber = k.value AND prescriber <> '' OFFSET 0) AS r
CROSS JOIN LATERAL (SELECT * FROM dispensations AS d WHERE {d.fill_key = r.fill_key} OFFSET 0) AS d
WHERE d.state = 'active' AND r.filled_on >= :from_on AND r.filled_on <= :to_on

-- name: of_dispenser
-- Rule 100: The newest active records of a pharmacy. The subquery hides the limit from PostgreSQL's planner, which
-- would read and sort the whole period if it expected fewer records than the limit.
SELECT {d.fill}, d.payment_type, d.original, d.state, d.revision, d.received_on, d.said_at, {d.began_as_new}
FROM dispensations AS d
WHERE d.state || ' ' || d.dispenser = 'active ' || :dispenser AND d.filled_on >= :from_on AND d.filled_on <= :to_on
ORDER BY d.filled_on DESC LIMIT (SELECT CAST(:limit AS bigint))
