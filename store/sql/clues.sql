-- name: records
SELECT {fill_key}, {fill_patient}, original
FROM dispensations WHERE {seq in span} AND state = 'active'

-- name: add
INSERT INTO patient_clues (clue, holder, zip) VALUES (:clue, :holder, :zip) ON CONFLICT DO NOTHING

-- name: holders sqlite
SELECT clue, holder, zip FROM patient_clues WHERE clue IN (SELECT value FROM json_each(:clues))

-- name: holders postgres
SELECT c.clue, c.holder, c.zip FROM jsonb_array_elements_text(CAST(:clues AS jsonb)) AS k(value)
CROSS JOIN LATERAL (SELECT * FROM patient_clues WHERE clue = k.value OFFSET 0) AS c
