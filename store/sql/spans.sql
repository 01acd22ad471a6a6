-- name: end
-- Where a span would have too many records, earlier versions or reviews. Returns no row if the rest fits. Only indexes are read.
SELECT * FROM (SELECT seq, patient_born_on FROM dispensations
    WHERE (seq, patient_born_on) >= (:seq, :born_on) AND seq <= :upto ORDER BY 1, 2 LIMIT 1 OFFSET :limit) AS of_records
UNION ALL
SELECT * FROM (SELECT superseded_by_seq, patient_born_on FROM dispensation_versions
    WHERE (superseded_by_seq, patient_born_on) >= (:seq, :born_on) AND superseded_by_seq <= :upto
    ORDER BY 1, 2 LIMIT 1 OFFSET :limit) AS of_versions
UNION ALL
SELECT * FROM (SELECT seq, '' AS born_on FROM reviews WHERE seq > :seq AND seq <= :upto ORDER BY 1 LIMIT 1 OFFSET :limit) AS of_reviews
ORDER BY 1, 2 LIMIT 1

-- name: end_in_birth_date
-- This sorts the numbers of one birth date. That is rarely needed, and a longer index would slow down every file.
SELECT prescription_number FROM dispensations WHERE seq = :seq AND patient_born_on = :born_on AND prescription_number > :number
UNION ALL
SELECT prescription_number FROM dispensation_versions
WHERE superseded_by_seq = :seq AND patient_born_on = :born_on AND prescription_number > :number
ORDER BY 1 LIMIT 1 OFFSET :skipped

-- name: position
SELECT passed_seq, resumes_at FROM projections WHERE name = :job

-- name: move_to
UPDATE projections SET passed_seq = :passed_seq, resumes_at = :resumes_at WHERE name = :job
