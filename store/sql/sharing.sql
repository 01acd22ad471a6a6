-- name: named
-- Whether two persons share the key, and the patients to which the key and the person were merged.
SELECT (SELECT is_apart FROM patients_told_apart WHERE patient_key = :key) AS is_apart,
    (SELECT patient_id FROM patient_aliases WHERE patient_key = :key) AS key_means,
    (SELECT patient_id FROM patient_aliases WHERE patient_key = :one) AS one_means

-- name: among
-- Those of these keys that two persons ever shared, and whether they still do.
SELECT patient_key, is_apart FROM patients_told_apart
WHERE patient_key {in texts :keys}

-- name: tell
-- Two persons share this key from now on. Changes 0 rows if this is known.
INSERT INTO patients_told_apart (patient_key, is_apart) VALUES (:patient_key, 1)
ON CONFLICT (patient_key) DO UPDATE SET is_apart = 1 WHERE patients_told_apart.is_apart = 0

-- name: rejoin
-- The key belongs to one person again, also where it was divided by street. Changes 0 rows if it does already.
UPDATE patients_told_apart SET is_apart = 0
WHERE patient_key >= CAST(:patient_key AS TEXT) AND patient_key < CAST(:patient_key AS TEXT) || 'g' AND is_apart = 1

-- name: standing
-- The persons of a key for whom there is data. Their ids begin with the key, and 'g' comes after all hexadecimal digits.
SELECT patient_id FROM treatments WHERE patient_id > CAST(:key AS TEXT) AND patient_id < CAST(:key AS TEXT) || 'g'
UNION
SELECT patient_id FROM clinical_alerts WHERE patient_id > CAST(:key AS TEXT) AND patient_id < CAST(:key AS TEXT) || 'g'
UNION
SELECT patient_key FROM patient_aliases WHERE patient_key > CAST(:key AS TEXT) AND patient_key < CAST(:key AS TEXT) || 'g'

-- name: merged
-- Keys that were merged with this key, or with a person who shares it.
SELECT patient_key FROM patient_aliases
WHERE patient_key >= CAST(:key AS TEXT) AND patient_key < CAST(:key AS TEXT) || 'g'
   OR patient_id >= CAST(:key AS TEXT) AND patient_id < CAST(:key AS TEXT) || 'g'
ORDER BY patient_key
