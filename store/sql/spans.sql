-- name: end
-- The first position at which a span would have too many records, earlier versions or reviews. Returns no row if the rest fits.
SELECT * FROM (SELECT seq, patient_born_on, prescription_number FROM dispensations
    WHERE (seq, patient_born_on, prescription_number) > (:seq, :born_on, :number) AND seq <= :upto
    ORDER BY 1, 2, 3 LIMIT 1 OFFSET :skipped) AS of_records
UNION ALL
SELECT * FROM (SELECT superseded_by_seq, patient_born_on, prescription_number FROM dispensation_versions
    WHERE (superseded_by_seq, patient_born_on, prescription_number) > (:seq, :born_on, :number) AND superseded_by_seq <= :upto
    ORDER BY 1, 2, 3 LIMIT 1 OFFSET :skipped) AS of_versions
UNION ALL
SELECT * FROM (SELECT seq, '' AS born_on, '' AS number FROM reviews WHERE seq > :seq AND seq <= :upto
    ORDER BY 1 LIMIT 1 OFFSET :skipped) AS of_reviews
ORDER BY 1, 2, 3 LIMIT 1

-- name: position
SELECT passed_seq, resumes_at FROM projections WHERE name = :job

-- name: move_to
UPDATE projections SET passed_seq = :passed_seq, resumes_at = :resumes_at WHERE name = :job
