-- name: among sqlite
SELECT value, patient_keys FROM patient_value_counts WHERE value IN (SELECT asked.value FROM json_each(:hashes) AS asked)

-- name: among postgres
-- An import fills this table within seconds. With ANY, the plan for the empty table would compare every row with every hash.
SELECT c.value, c.patient_keys FROM jsonb_array_elements_text(CAST(:hashes AS jsonb)) AS k(value)
CROSS JOIN LATERAL (SELECT * FROM patient_value_counts WHERE value = k.value OFFSET 0) AS c

-- name: add
INSERT INTO patient_value_counts (value, patient_keys) VALUES (:value, :patient_keys)
ON CONFLICT (value) DO UPDATE SET patient_keys = patient_value_counts.patient_keys + excluded.patient_keys

-- name: counted sqlite
SELECT patient_key, value FROM patient_values_counted WHERE patient_key IN (SELECT asked.value FROM json_each(:keys) AS asked)

-- name: counted postgres
SELECT c.patient_key, c.value FROM jsonb_array_elements_text(CAST(:keys AS jsonb)) AS k(value)
CROSS JOIN LATERAL (SELECT patient_key, value FROM patient_values_counted WHERE patient_key = k.value OFFSET 0) AS c

-- name: note_counted
INSERT INTO patient_values_counted (patient_key, value) VALUES (:patient_key, :value) ON CONFLICT DO NOTHING
