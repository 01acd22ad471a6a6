-- name: among sqlite
SELECT value, patient_keys FROM patient_value_counts WHERE value IN (SELECT asked.value FROM json_each(:hashes) AS asked)

-- name: among postgres
SELECT value, patient_keys FROM patient_value_counts WHERE value = ANY (ARRAY(SELECT jsonb_array_elements_text(CAST(:hashes AS jsonb))))

-- name: add
INSERT INTO patient_value_counts (value, patient_keys) VALUES (:value, :patient_keys)
ON CONFLICT (value) DO UPDATE SET patient_keys = patient_value_counts.patient_keys + excluded.patient_keys

-- name: counted sqlite
SELECT patient_key, value FROM patient_values_counted WHERE patient_key IN (SELECT asked.value FROM json_each(:keys) AS asked)

-- name: counted postgres
SELECT patient_key, value FROM patient_values_counted
WHERE patient_key = ANY (ARRAY(SELECT jsonb_array_elements_text(CAST(:keys AS jsonb))))

-- name: note_counted
INSERT INTO patient_values_counted (patient_key, value) VALUES (:patient_key, :value) ON CONFLICT DO NOTHING
