-- name: add
INSERT INTO patient_identities (born_on, is_animal, last_name, first_name, gender, zip, patient_key, sounds)
VALUES (:born_on, :is_animal, :last_name, :first_name, :gender, :zip, :patient_key, :sounds)
ON CONFLICT DO NOTHING

-- name: candidates
-- Two index searches. The first tolerates any error in the names. The second tolerates errors in the birth date: its year, its day
-- or the ZIP code must be right.
SELECT born_on, is_animal, last_name, first_name, gender, zip, patient_key FROM patient_identities
WHERE born_on = :born_on AND is_animal = :is_animal
UNION
SELECT born_on, is_animal, last_name, first_name, gender, zip, patient_key FROM patient_identities
WHERE sounds = :sounds AND is_animal = :is_animal
    AND (substr(born_on, 1, 4) = substr(CAST(:born_on AS TEXT), 1, 4) OR substr(born_on, 6) = substr(CAST(:born_on AS TEXT), 6) OR zip = :zip)

-- name: not_compared
SELECT born_on, is_animal, last_name, first_name, gender, zip, patient_key FROM patient_identities
WHERE last_sound = '' AND is_animal = 0 LIMIT :most

-- name: same_birth_date
-- The people whom the first search of "candidates" finds.
SELECT born_on, is_animal, last_name, first_name, gender, zip, patient_key FROM patient_identities
WHERE born_on = :born_on AND is_animal = 0

-- name: same_sounds
-- The people whom the second search of "candidates" finds.
SELECT born_on, is_animal, last_name, first_name, gender, zip, patient_key FROM patient_identities
WHERE sounds = :sounds AND is_animal = 0
    AND (substr(born_on, 1, 4) = substr(CAST(:born_on AS TEXT), 1, 4) OR substr(born_on, 6) = substr(CAST(:born_on AS TEXT), 6) OR zip = :zip)

-- name: same_home
-- Without the cast, SQLite compiles this again for every value, to see whether the index of uncompared names applies.
SELECT born_on, is_animal, last_name, first_name, gender, zip, patient_key FROM patient_identities
WHERE last_sound = CAST(:last_sound AS TEXT) AND last_sound <> '' AND is_animal = 0 AND zip = :zip

-- name: note_compared
UPDATE patient_identities SET last_sound = :last_sound
WHERE born_on = :born_on AND is_animal = :is_animal AND last_name = :last_name AND first_name = :first_name AND gender = :gender
    AND zip = :zip AND patient_key = :patient_key

-- name: compare_again
UPDATE patient_identities SET last_sound = '' WHERE born_on = :born_on AND is_animal = 0 AND patient_key = :patient_key

-- name: known
-- Whether this patient key has a written form. The birth date finds it in the index.
SELECT patient_key FROM patient_identities WHERE born_on = :born_on AND patient_key = :patient_key LIMIT 1

-- name: same_name
-- The people whose names are written the same, or sound the same within a ZIP code, and who were born on another day.
SELECT born_on, is_animal, last_name, first_name, gender, zip, patient_key FROM patient_identities
WHERE sounds = :sounds AND is_animal = 0 AND born_on <> :born_on
    AND (zip = :zip OR (last_name = :last_name AND first_name = :first_name))
ORDER BY zip <> :zip, born_on LIMIT :most
