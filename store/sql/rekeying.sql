-- name: has_former_names
-- Returns a row if records may stand under the keys of release 0.1.0.
SELECT name FROM projections WHERE name = 'patient_keys' AND numbers = ''

-- name: pass_to
UPDATE projections SET passed_seq = :upto WHERE name = 'patient_keys'

-- name: finish
UPDATE projections SET rebuild_to = NULL WHERE name = 'patient_keys'

-- name: records
-- The records that a span brought, and those that it replaced. The projection may still have the replaced ones.
-- If only the species is read again, replaced records and those that are plainly a person's are left out.
SELECT {fill_key}, {fill_patient}, original, seq, CASE state WHEN 'active' THEN 1 ELSE 0 END AS is_present, marks
FROM dispensations WHERE {seq in span}
    AND (species NOT IN ('', '01') OR (SELECT numbers FROM projections WHERE name = 'patient_keys') = '')
UNION ALL
SELECT {fill_key}, {fill_patient}, original, superseded_by_seq, 0, marks
FROM dispensation_versions WHERE {superseded_by_seq in span}
    AND (SELECT numbers FROM projections WHERE name = 'patient_keys') = ''

-- name: move
UPDATE patient_records SET patient_key = :becomes, has_duty = has_duty * :is_person
WHERE month = :month AND patient_key = :was AND filled_on = :filled_on AND dispenser = :dispenser
    AND prescription_number = :prescription_number AND fill_number = :fill_number AND quantity = :quantity
    AND partial_fill = :partial_fill

-- name: note_species
-- The text as it was sent stays. Changes 0 rows if the record was revised meanwhile.
UPDATE dispensations SET species = :species, marks = :marks
WHERE {fill_key = parameters} AND seq = :seq

-- name: move_with_duty
UPDATE patient_records SET patient_key = :becomes, has_duty = :has_duty
WHERE month = :month AND patient_key = :was AND {fill_key = parameters}
