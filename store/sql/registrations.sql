-- name: insert
-- A unique index allows an address only one open registration (rule 2).
INSERT INTO registrations (registration_id, email, email_key, role, state, state_since, first_name, last_name, applicant,
    supervisors, password_hash, terms_version, terms_agreed_at, verification_hash, verification_ends_at, submitted_at, seq)
VALUES (:registration_id, :email, :email_key, :role, :state, :submitted_at, :first_name, :last_name, :applicant,
    :supervisors, :password_hash, :terms_version, :terms_agreed_at, :verification_hash, :verification_ends_at, :submitted_at,
    :seq)

-- name: hide_accounts
UPDATE registrations SET hides_accounts = 1 WHERE registration_id = :registration_id

-- name: named_supervisors
SELECT supervisors FROM registrations WHERE registration_id = :registration_id

-- name: one
SELECT registration_id, email, role, state, state_since, revision, first_name, last_name, applicant, password_hash,
    verification_hash, verification_ends_at, verified_at, authorised_at, authorised_by, hides_accounts
FROM registrations WHERE registration_id = :registration_id

-- name: address_in_use
-- Rule 2: Whether the address belongs to an open registration or account.
SELECT 'registration' AS what FROM registrations WHERE email_key = :email_key AND decided_at IS NULL
UNION ALL SELECT 'account' FROM accounts WHERE email_key = :email_key AND state IN ('active', 'suspended')

-- name: save
-- Changes 0 rows if the registration changed or was decided since it was read.
UPDATE registrations SET state = :state, state_since = :state_since, first_name = :first_name, last_name = :last_name,
    applicant = :applicant, verification_hash = :verification_hash, verification_ends_at = :verification_ends_at,
    verified_at = :verified_at, authorised_at = :authorised_at, authorised_by = :authorised_by, revision = revision + 1
WHERE registration_id = :registration_id AND revision = :revision AND decided_at IS NULL

-- name: amend
-- Rule 125: The approved form follows its account.
UPDATE registrations SET role = :role, first_name = :first_name, last_name = :last_name, applicant = :applicant,
    revision = revision + 1
WHERE registration_id = :registration_id

-- name: deciders
SELECT decided_by, authorised_by FROM registrations WHERE registration_id = :registration_id

-- name: decide
-- Changes 0 rows if the registration changed or was decided since it was read.
UPDATE registrations SET state = :state, state_since = :decided_at, decided_at = :decided_at, decided_by = :decided_by,
    decision_reason = :decision_reason, revision = revision + 1
WHERE registration_id = :registration_id AND revision = :revision AND decided_at IS NULL

-- name: waiting_on_applicants
-- Rule 12: Open registrations that wait for the applicant or a supervisor, oldest first, page by page.
SELECT no, registration_id, state_since FROM registrations
WHERE decided_at IS NULL AND state NOT IN ('authorisation', 'administrator') AND state_since < :before
    AND (state_since > :after_since OR (state_since = :after_since AND no > :after_no))
ORDER BY state_since, no LIMIT :limit

-- name: waiting_on_programme
-- Rule 11: Open registrations that wait for the programme, oldest first, page by page.
SELECT no, registration_id, role, state, state_since FROM registrations
WHERE decided_at IS NULL AND state IN ('authorisation', 'administrator')
    AND (state_since > :after_since OR (state_since = :after_since AND no > :after_no))
ORDER BY state_since, no LIMIT :limit

-- name: pending_on_list
-- Rule 8: Open registrations of people who are or were on an agency's list, page by page.
SELECT registrations.no, registration_id FROM registrations
JOIN agency_persons ON agency_persons.email_key = registrations.email_key AND agency_key = :agency_key
WHERE decided_at IS NULL AND registrations.no > :after_no ORDER BY registrations.no LIMIT :limit

-- name: store_replaced_identity
UPDATE registrations SET replaced_identity = :replaced_identity WHERE registration_id = :registration_id

-- name: replaced_identity
SELECT replaced_identity FROM registrations WHERE registration_id = :registration_id AND replaced_identity IS NOT NULL

-- name: ask
INSERT INTO registration_questions (registration_id, asked_by, question, asked_at)
VALUES (:registration_id, :asked_by, :question, :asked_at)

-- name: open_question
SELECT 1 AS is_open FROM registration_questions WHERE registration_id = :registration_id AND answered_at IS NULL LIMIT 1

-- name: answer
-- One answer closes all open questions.
UPDATE registration_questions SET answer = :answer, answered_at = :answered_at
WHERE registration_id = :registration_id AND answered_at IS NULL

-- name: questions
-- The questions to an applicant, with the answers, oldest first.
SELECT question, asked_at, answer, answered_at FROM registration_questions
WHERE registration_id = :registration_id ORDER BY no
