-- name: one
SELECT a.no AS mark, a.account_id, a.email, a.role, a.state, a.first_name, a.last_name, a.phone, a.facility, a.job, a.employment,
    a.approved_at, a.password_expires_on
FROM accounts AS a WHERE a.account_id = :only AND a.no < :after

-- name: all
SELECT no AS mark, account_id, email, role, state, first_name, last_name, phone, facility, job, employment, approved_at,
    password_expires_on
FROM accounts WHERE no < :after ORDER BY no DESC LIMIT :limit

-- name: in_state
SELECT no AS mark, account_id, email, role, state, first_name, last_name, phone, facility, job, employment, approved_at,
    password_expires_on
FROM accounts WHERE state = :state AND no < :after ORDER BY no DESC LIMIT :limit

-- name: unused
-- Accounts whose last use was before a day, and those without any use that were approved before it.
SELECT no AS mark, account_id, email, role, state, first_name, last_name, phone, facility, job, employment, approved_at,
    password_expires_on
FROM accounts AS a WHERE no < :after AND CAST(:state AS TEXT) IN ('', state)
    AND coalesce((SELECT used_on < :unused_since FROM last_uses WHERE account_id = a.account_id), a.approved_at < :approved_before)
ORDER BY no DESC LIMIT :limit

-- name: found sqlite
-- Accounts with all the words in their address or name, also the name on the form, or with a number. The newest come first.
SELECT a.no AS mark, a.account_id, a.email, a.role, a.state, a.first_name, a.last_name, a.phone, a.facility, a.job, a.employment,
    a.approved_at, a.password_expires_on
FROM (SELECT a.no, a.account_id, a.email, a.role, a.state, a.first_name, a.last_name, a.phone, a.facility, a.job, a.employment,
    a.approved_at, a.password_expires_on,
    a.first_name || ' ' || a.last_name || ' ' || a.email || ' ' || r.first_name || ' ' || r.last_name AS words
    FROM accounts AS a CROSS JOIN registrations AS r WHERE r.registration_id = a.account_id) AS a
WHERE a.no < :after AND :state IN ('', a.state) AND (
    (words GLOB '*' || :word_1 || '*' AND words GLOB '*' || :word_2 || '*' AND words GLOB '*' || :word_3 || '*'
        AND words GLOB '*' || :word_4 || '*')
    OR a.account_id = :typed
    OR a.account_id IN (SELECT registration_id FROM registrations WHERE CAST(applicant AS TEXT) ->> 'npi' = :number)
    OR a.account_id IN (SELECT registration_id FROM registrations
        WHERE upper(CAST(applicant AS TEXT) ->> 'institution_dea_number') = substr(:number, 1, 9)
            AND upper(replace(replace(CAST(applicant AS TEXT) ->> 'institution_dea_suffix', '-', ''), ' ', '')) = substr(:number, 10))
    OR a.account_id IN (SELECT account_id FROM held_credentials WHERE credential IN ('dea', 'license') AND number_key = :number)
    OR a.account_id IN (SELECT account_id FROM held_credentials WHERE credential = 'csp' AND match_key = :csp)
    OR a.account_id IN (SELECT account_id FROM further_dea_numbers WHERE is_removed = 0 AND number_key = :number))
    AND (CAST(:unused_since AS TEXT) = '' OR
        coalesce((SELECT used_on < :unused_since FROM last_uses WHERE account_id = a.account_id), a.approved_at < :approved_before))
ORDER BY a.no DESC LIMIT :limit

-- name: found postgres
SELECT a.no AS mark, a.account_id, a.email, a.role, a.state, a.first_name, a.last_name, a.phone, a.facility, a.job, a.employment,
    a.approved_at, a.password_expires_on
FROM accounts AS a JOIN registrations AS r ON r.registration_id = a.account_id
WHERE a.no < :after AND CAST(:state AS TEXT) IN ('', a.state) AND (
    concat_ws(' ', a.first_name, a.last_name, a.email, r.first_name, r.last_name) ~ ALL (ARRAY[:word_1, :word_2, :word_3, :word_4])
    OR a.account_id = :typed
    OR a.account_id IN (SELECT registration_id FROM registrations WHERE CAST(applicant AS jsonb) ->> 'npi' = :number)
    OR a.account_id IN (SELECT registration_id FROM registrations
        WHERE upper(CAST(applicant AS jsonb) ->> 'institution_dea_number') = substr(:number, 1, 9)
            AND upper(replace(replace(CAST(applicant AS jsonb) ->> 'institution_dea_suffix', '-', ''), ' ', '')) = substr(:number, 10))
    OR a.account_id IN (SELECT account_id FROM held_credentials WHERE credential IN ('dea', 'license') AND number_key = :number)
    OR a.account_id IN (SELECT account_id FROM held_credentials WHERE credential = 'csp' AND match_key = :csp)
    OR a.account_id IN (SELECT account_id FROM further_dea_numbers WHERE is_removed = 0 AND number_key = :number))
    AND (CAST(:unused_since AS TEXT) = '' OR
        coalesce((SELECT used_on < :unused_since FROM last_uses WHERE account_id = a.account_id), a.approved_at < :approved_before))
ORDER BY a.no DESC LIMIT :limit

-- name: standing
SELECT (SELECT why FROM eligibility_reports WHERE account_id = :account_id AND state = 'open') AS in_question,
    (SELECT trained_on FROM trainings WHERE registration_id = :account_id) AS trained_on, specialty, ncpdp
FROM accounts WHERE account_id = :account_id

-- name: causes
SELECT cause, since_at, until_on FROM suspensions WHERE account_id = :account_id AND ended_at IS NULL ORDER BY cause

-- name: credentials
-- lapses_on is NULL if the licensing system has not reported the number.
SELECT held.credential AS credential, held.number_key AS number, credentials.lapses_on, 0 AS is_further,
    credentials.status, credentials.source, credentials.listed_on, credentials.hold
FROM held_credentials AS held
LEFT JOIN credentials ON credentials.credential = held.credential || held.scope AND credentials.match_key = held.match_key
WHERE held.account_id = :account_id
UNION ALL
SELECT 'dea', f.number_key, (SELECT lapses_on FROM credentials WHERE credential = 'dea' AND number_key = f.number_key), 1,
    (SELECT status FROM credentials WHERE credential = 'dea' AND number_key = f.number_key),
    (SELECT source FROM credentials WHERE credential = 'dea' AND number_key = f.number_key), '', ''
FROM further_dea_numbers AS f
WHERE is_removed = 0 AND f.account_id = :account_id AND NOT EXISTS (SELECT 1 FROM held_credentials AS held
    WHERE held.account_id = f.account_id AND held.credential = 'dea' AND held.number_key = f.number_key)
ORDER BY credential, is_further, number

-- name: accepted_terms
SELECT version, accepted_at FROM terms_acceptances WHERE account_id = :account_id

-- name: training
SELECT 'training' AS what, '' AS ground, recorded_by AS "by", NULL AS reason, recorded_at AS "at" FROM trainings
WHERE registration_id = :account_id

-- name: changes
SELECT what, ground, actor AS "by", reason, changed_at AS "at" FROM account_history
WHERE account_id = :account_id ORDER BY no DESC LIMIT :limit
