-- name: batches sqlite
SELECT seq FROM inbox INDEXED BY inbox_imports WHERE kind IN ('import.fills', 'import.reviews', 'import.withdrawal') AND seq > :after
ORDER BY seq LIMIT :limit

-- name: batches postgres
SELECT seq FROM inbox WHERE kind IN ('import.fills', 'import.reviews', 'import.withdrawal') AND seq > :after
ORDER BY seq LIMIT :limit

-- name: next_submission
SELECT seq FROM inbox WHERE seq >= :first AND seq <= :upto AND kind LIKE 'dispensation.%' ORDER BY seq LIMIT 1

-- name: born_on sqlite
-- The rows of stream.changed that the batches in a range have for some birth dates: one index search for each batch and date.
WITH batches AS (
    SELECT seq FROM inbox INDEXED BY inbox_imports
    WHERE kind IN ('import.fills', 'import.reviews', 'import.withdrawal') AND seq > :after AND seq <= :upto AND kind <> 'import.reviews')
SELECT {d.fill}, d.original, d.received_on, d.state, d.revision, NULL
FROM batches AS b CROSS JOIN json_each(:born_on_days) AS k CROSS JOIN dispensations AS d WHERE d.seq = b.seq AND d.patient_born_on = k.value
UNION ALL
SELECT {d.fill}, d.original, d.received_on, d.state, d.revision, NULL
FROM batches AS b CROSS JOIN json_each(:born_on_days) AS k CROSS JOIN dispensation_versions AS v CROSS JOIN dispensations AS d
WHERE v.superseded_by_seq = b.seq AND v.patient_born_on = k.value AND {d.fill_key = v.fill_key}

-- name: born_on postgres
WITH batches AS (
    SELECT seq FROM inbox WHERE kind IN ('import.fills', 'import.reviews', 'import.withdrawal') AND seq > :after AND seq <= :upto
        AND kind <> 'import.reviews')
SELECT {d.fill}, d.original, d.received_on, d.state, d.revision, NULL
FROM batches AS b CROSS JOIN jsonb_array_elements_text(CAST(:born_on_days AS jsonb)) AS k(value)
CROSS JOIN LATERAL (SELECT * FROM dispensations WHERE seq = b.seq AND patient_born_on = k.value OFFSET 0) AS d
UNION ALL
SELECT {d.fill}, d.original, d.received_on, d.state, d.revision, NULL
FROM batches AS b CROSS JOIN jsonb_array_elements_text(CAST(:born_on_days AS jsonb)) AS k(value)
CROSS JOIN LATERAL (SELECT * FROM dispensation_versions WHERE superseded_by_seq = b.seq AND patient_born_on = k.value OFFSET 0) AS v
CROSS JOIN LATERAL (SELECT * FROM dispensations AS d WHERE {d.fill_key = v.fill_key} OFFSET 0) AS d

-- name: queue_patient
-- A patient who is already marked keeps the place in line, and the earlier day.
INSERT INTO stale_patients (patient_key, marks, since_on) VALUES (:patient_key, :marks, :since_on)
ON CONFLICT (patient_key) DO UPDATE SET since_on = excluded.since_on WHERE excluded.since_on < stale_patients.since_on

-- name: queued
SELECT patient_key, marks, since_on FROM stale_patients WHERE marks = 0 AND since_on <> '' ORDER BY patient_key LIMIT :limit

-- name: queued_among sqlite
SELECT patient_key, since_on FROM json_each(:keys) AS k CROSS JOIN stale_patients WHERE patient_key = k.value AND +marks = 0

-- name: queued_among postgres
SELECT s.patient_key, s.since_on FROM jsonb_array_elements_text(CAST(:keys AS jsonb)) AS k(value)
CROSS JOIN LATERAL (SELECT * FROM stale_patients WHERE patient_key = k.value OFFSET 0) AS s WHERE s.marks = 0
