-- name: holders
-- Accounts and open registrations that may have an NPI or DEA number. The caller compares the suffixes.
SELECT r.registration_id, coalesce(a.no, 0) AS account_no, coalesce(a.state, 'pending') AS state,
    coalesce(a.email, r.email) AS email, coalesce(a.first_name, r.first_name) AS first_name,
    coalesce(a.last_name, r.last_name) AS last_name, r.email AS approved_email, r.applicant, r.numbers_confirmed_by,
    held.number_key AS held_dea,
    (SELECT number_key FROM further_dea_numbers WHERE is_removed = 0 AND account_id = r.registration_id AND number_key = :number) AS further_dea
FROM registrations AS r
LEFT JOIN accounts AS a ON a.account_id = r.registration_id
LEFT JOIN held_credentials AS held ON held.account_id = r.registration_id AND held.credential = 'dea'
WHERE (r.decided_at IS NULL OR a.no IS NOT NULL) AND r.registration_id IN (
    SELECT registration_id FROM registrations WHERE CAST(applicant AS {json}) ->> 'npi' = :number
    UNION SELECT registration_id FROM registrations WHERE upper(CAST(applicant AS {json}) ->> 'dea_number') IN (:number, :written)
    UNION SELECT registration_id FROM registrations WHERE upper(CAST(applicant AS {json}) ->> 'institution_dea_number') = :institution
    UNION SELECT account_id FROM held_credentials WHERE credential = 'dea' AND number_key = :number
    UNION SELECT account_id FROM further_dea_numbers WHERE is_removed = 0 AND number_key = :number)
ORDER BY r.no

-- name: licensed
-- The accounts with this number of a state license or CSP registration.
SELECT r.registration_id, a.no AS account_no, a.state, a.email, a.first_name, a.last_name, r.email AS approved_email, r.applicant, r.numbers_confirmed_by
FROM accounts AS a JOIN registrations AS r ON r.registration_id = a.account_id
WHERE a.account_id IN (SELECT account_id FROM held_credentials WHERE credential = 'license' AND number_key = :number
    UNION SELECT account_id FROM held_credentials WHERE credential = 'csp' AND match_key = :csp)
ORDER BY a.no

-- name: repeated
-- The numbers that several accounts have or had.
WITH forms AS (
    SELECT account_id, CAST(applicant AS {json}) AS form FROM accounts JOIN registrations ON registration_id = account_id
), numbers AS (
    SELECT account_id, form ->> 'npi' AS number FROM forms
    UNION SELECT account_id, upper(replace(form ->> 'dea_number', '-', '')) FROM forms
    UNION SELECT account_id, upper((form ->> 'institution_dea_number') || replace(form ->> 'institution_dea_suffix', '-', '')) FROM forms
    UNION SELECT account_id, number_key FROM held_credentials WHERE credential = 'dea'
    UNION SELECT account_id, number_key FROM further_dea_numbers WHERE is_removed = 0
)
SELECT number FROM numbers WHERE number IS NOT NULL GROUP BY number HAVING count(*) > 1 ORDER BY number

-- name: lock sqlite
-- Two transactions cannot give one number to two accounts. SQLite has one writer, so it needs no lock.
SELECT 1 AS is_locked

-- name: lock postgres
SELECT 1 AS is_locked FROM pg_advisory_xact_lock(hashtext(current_schema() || '.numbers'))

-- name: confirm
UPDATE registrations SET numbers_confirmed_by = :numbers_confirmed_by WHERE registration_id = :registration_id
