-- name: own
-- One's own registration, in any state.
SELECT state_since || ' ' || registration_id AS mark, registration_id, email, role, state, state_since AS since,
    decision_reason AS reason, submitted_at, verified_at, decided_by
FROM registrations
WHERE registration_id = :owner AND state_since || ' ' || registration_id > :after
ORDER BY mark LIMIT :limit

-- name: one
-- One registration, in any state.
SELECT state_since || ' ' || registration_id AS mark, registration_id, email, role, state, state_since AS since,
    decision_reason AS reason, submitted_at, verified_at, decided_by
FROM registrations
WHERE registration_id = :only AND state_since || ' ' || registration_id > :after
ORDER BY mark LIMIT :limit

-- name: waiting
-- Rule 11: Registrations that wait for the programme, those that wait longest first.
SELECT state_since || ' ' || registration_id AS mark, registration_id, email, role, state, state_since AS since,
    decision_reason AS reason, submitted_at, verified_at, decided_by
FROM registrations
WHERE decided_at IS NULL AND state IN ('authorisation', 'administrator') AND state_since || ' ' || registration_id > :after
ORDER BY mark LIMIT :limit

-- name: pending
-- All registrations without a decision.
SELECT state_since || ' ' || registration_id AS mark, registration_id, email, role, state, state_since AS since,
    decision_reason AS reason, submitted_at, verified_at, decided_by
FROM registrations
WHERE decided_at IS NULL AND state_since || ' ' || registration_id > :after
ORDER BY mark LIMIT :limit

-- name: all
SELECT state_since || ' ' || registration_id AS mark, registration_id, email, role, state, state_since AS since,
    decision_reason AS reason, submitted_at, verified_at, decided_by
FROM registrations WHERE state_since || ' ' || registration_id > :after
ORDER BY mark LIMIT :limit

-- name: in_state
-- The registrations in one state.
SELECT state_since || ' ' || registration_id AS mark, registration_id, email, role, state, state_since AS since,
    decision_reason AS reason, submitted_at, verified_at, decided_by
FROM registrations
WHERE state = :state AND state_since || ' ' || registration_id > :after
ORDER BY mark LIMIT :limit

-- name: found sqlite
-- Registrations with all words in the name, or the text in the address or as a whole value of the form.
-- No index finds the middle of a name.
SELECT state_since || ' ' || registration_id AS mark, registration_id, email, role, state, state_since AS since,
    decision_reason AS reason, submitted_at, verified_at, decided_by
FROM registrations
WHERE state_since >= substr(:after, 1, 10) AND state_since || ' ' || registration_id > :after
    AND (CAST(:state AS TEXT) IN ('', 'all', state) OR (:state = 'pending' AND decided_at IS NULL))
    AND (:word_1 <> ''
            AND first_name || ' ' || last_name GLOB '*' || :word_1 || '*' AND first_name || ' ' || last_name GLOB '*' || :word_2 || '*'
            AND first_name || ' ' || last_name GLOB '*' || :word_3 || '*' AND first_name || ' ' || last_name GLOB '*' || :word_4 || '*'
        OR email_key LIKE :pattern ESCAPE '!' OR lower(registration_id) = :search
        OR replace(lower(applicant), ':"' || :search || '"', '') <> lower(applicant))
ORDER BY state_since, mark LIMIT :limit

-- name: found postgres
SELECT state_since || ' ' || registration_id AS mark, registration_id, email, role, state, state_since AS since,
    decision_reason AS reason, submitted_at, verified_at, decided_by
FROM registrations
WHERE state_since >= substr(:after, 1, 10) AND state_since || ' ' || registration_id > :after
    AND (CAST(:state AS TEXT) IN ('', 'all', state) OR (:state = 'pending' AND decided_at IS NULL))
    AND (CAST(:word_1 AS TEXT) <> '' AND (first_name || ' ' || last_name) ~ ALL (ARRAY[:word_1, :word_2, :word_3, :word_4])
        OR email_key LIKE :pattern ESCAPE '!' OR lower(registration_id) = :search
        OR replace(lower(applicant), ':"' || :search || '"', '') <> lower(applicant))
ORDER BY state_since, mark LIMIT :limit
