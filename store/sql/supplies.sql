-- name: originals sqlite
-- Some records as they were sent.
SELECT {d.fill_key}, {d.fill_patient}, d.original, d.revision, d.received_on, d.said_at,
    d.marks, d.seq, d.prescriber_dea, d.prescriber_npi, {d.began_as_new}
FROM json_each(:keys) AS k CROSS JOIN dispensations AS d
WHERE {d.fill_key = k.value}

-- name: originals postgres
SELECT {d.fill_key}, {d.fill_patient}, d.original, d.revision, d.received_on, d.said_at,
    d.marks, d.seq, d.prescriber_dea, d.prescriber_npi, {d.began_as_new}
FROM jsonb_array_elements(CAST(:keys AS jsonb)) AS k(value) CROSS JOIN LATERAL
    (SELECT * FROM dispensations WHERE {fill_key = k.value} OFFSET 0) AS d

-- name: sales sqlite
-- What shows the dates sold of some records. ``place`` is the key's position, counted from 0.
SELECT k.key AS place, d.original, d.revision, d.received_on, d.said_at
FROM json_each(:keys) AS k CROSS JOIN dispensations AS d
WHERE {d.fill_key = k.value}

-- name: sales postgres
SELECT k.no - 1 AS place, d.original, d.revision, d.received_on, d.said_at
FROM jsonb_array_elements(CAST(:keys AS jsonb)) WITH ORDINALITY AS k(value, no) CROSS JOIN LATERAL
    (SELECT * FROM dispensations WHERE {fill_key = k.value} OFFSET 0) AS d
