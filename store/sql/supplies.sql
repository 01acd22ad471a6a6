-- name: originals sqlite
-- Some records as they were sent.
SELECT d.dispenser, d.prescription_number, d.filled_on, d.fill_number, d.quantity, d.partial_fill, d.patient_last_name,
    d.patient_first_name, d.patient_born_on, d.patient_gender, d.patient_zip, d.species, d.original, d.revision, d.received_on, d.said_at,
    d.marks, d.seq, d.prescriber_dea, d.prescriber_npi
FROM json_each(:keys) AS k CROSS JOIN dispensations AS d
WHERE d.dispenser = k.value ->> 0 AND d.prescription_number = k.value ->> 1 AND d.filled_on = k.value ->> 2
    AND d.fill_number = k.value ->> 3 AND d.quantity = k.value ->> 4 AND d.partial_fill = k.value ->> 5

-- name: originals postgres
SELECT d.dispenser, d.prescription_number, d.filled_on, d.fill_number, d.quantity, d.partial_fill, d.patient_last_name,
    d.patient_first_name, d.patient_born_on, d.patient_gender, d.patient_zip, d.species, d.original, d.revision, d.received_on, d.said_at,
    d.marks, d.seq, d.prescriber_dea, d.prescriber_npi
FROM jsonb_array_elements(CAST(:keys AS jsonb)) AS k(value) CROSS JOIN LATERAL
    (SELECT * FROM dispensations WHERE dispenser = k.value ->> 0 AND prescription_number = k.value ->> 1
    AND filled_on = k.value ->> 2 AND fill_number = CAST(k.value ->> 3 AS bigint) AND quantity = k.value ->> 4
    AND partial_fill = CAST(k.value ->> 5 AS bigint) OFFSET 0) AS d
