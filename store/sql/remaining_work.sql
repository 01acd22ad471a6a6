-- name: count
-- Each count stops at a limit, because an import leaves millions of rows.
SELECT
    (SELECT count(*) FROM (SELECT 1 FROM inbox WHERE seq > (SELECT passed_seq FROM projections WHERE name = 'treatments')
            AND (kind LIKE 'dispensation.%' OR kind IN ('import.fills', 'import.reviews', 'import.withdrawal'))
        UNION ALL SELECT 1 FROM projection_late WHERE is_parked = 0 LIMIT :limit) AS counted) AS messages_to_index,
    (SELECT count(*) FROM (SELECT 1 FROM stale_patients WHERE marks > 0
        UNION ALL SELECT 1 FROM stale_patients WHERE marks = 0 AND since_on <> '' LIMIT :limit) AS counted) AS patients_to_compute,
    (SELECT count(*) FROM (SELECT 1 FROM patient_identities WHERE last_sound = '' AND is_animal = 0 LIMIT :limit) AS counted)
        AS names_to_compare,
    (SELECT count(*) FROM (SELECT 1 FROM inbox WHERE seq > (SELECT passed_seq FROM projections WHERE name = 'proposals')
        AND (kind LIKE 'dispensation.%' OR kind IN ('import.fills', 'import.withdrawal')) LIMIT :limit) AS counted) AS messages_to_search,
    (SELECT count(*) FROM (
        SELECT 1 FROM patient_proposals WHERE state = 'open' AND is_checked = 0 AND other_id <> '' AND :merges_automatically = 1
        UNION ALL SELECT 1 FROM patient_proposals WHERE state = 'merged' AND is_checked = 0 AND merge_seq < 0 LIMIT :limit) AS counted)
        AS matches_to_check
