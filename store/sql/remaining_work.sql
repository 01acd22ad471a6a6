-- name: count
SELECT
    (SELECT count(*) FROM inbox WHERE seq > (SELECT passed_seq FROM projections WHERE name = 'treatments')
        AND (kind LIKE 'dispensation.%' OR kind IN ('import.fills', 'import.reviews', 'import.withdrawal')))
    + (SELECT count(*) FROM projection_late WHERE is_parked = 0) AS messages_to_index,
    (SELECT count(*) FROM stale_patients WHERE marks > 0)
    + (SELECT count(*) FROM stale_patients WHERE marks = 0 AND since_on <> '') AS patients_to_compute,
    (SELECT count(*) FROM patient_identities WHERE last_sound = '' AND is_animal = 0) AS names_to_compare,
    (SELECT count(*) FROM inbox WHERE seq > (SELECT passed_seq FROM projections WHERE name = 'proposals')
        AND (kind LIKE 'dispensation.%' OR kind IN ('import.fills', 'import.withdrawal'))) AS messages_to_search,
    (SELECT count(*) FROM patient_proposals WHERE state = 'open' AND is_checked = 0 AND other_id <> '' AND :merges_automatically = 1)
    + (SELECT count(*) FROM patient_proposals WHERE state = 'merged' AND is_checked = 0 AND merge_seq < 0) AS matches_to_check
