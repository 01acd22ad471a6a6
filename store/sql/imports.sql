-- name: registration
-- The form of an account that an earlier system approved. Nobody has accepted this program's terms with it.
INSERT INTO registrations (registration_id, email, email_key, role, state, state_since, first_name, last_name, applicant,
    supervisors, password_hash, terms_version, terms_agreed_at, submitted_at, decided_at, decided_by, seq)
VALUES (:account_id, :email, :email_key, :role, 'approved', :approved_at, :first_name, :last_name, :applicant,
    '', '', '', :approved_at, :approved_at, :approved_at, :decided_by, :seq)

-- name: account
-- A closed account is never open, not even for a moment, because an open one may have its address (rule 2).
INSERT INTO accounts (account_id, email, email_key, role, state, first_name, last_name, password_hash, password_set_on,
    password_expires_on, approved_at, facility)
VALUES (:account_id, :email, :email_key, :role, :state, :first_name, :last_name, '', :never, :never, :approved_at, :facility)

-- name: document
INSERT INTO registration_documents (registration_id, document_id, document, media_type, size_bytes, sha256, location, state,
    received_at, judged_at, judged_by, seq)
VALUES (:account_id, :document, :document, :media_type, :size_bytes, :sha256, :location, 'accepted', :approved_at,
    :approved_at, :decided_by, :seq)

-- name: link
-- Changes 0 rows if the two have or had a link here.
INSERT INTO delegate_links (delegate_id, supervisor_id, state, asked_at, decided_at)
VALUES (:delegate_id, :supervisor_id, 'approved', :linked_at, :linked_at)
ON CONFLICT (delegate_id, supervisor_id) DO NOTHING

-- name: start_roster
-- Rule 23: Without this row, the days until the next confirmation would count from the old date of the link.
INSERT INTO roster_confirmations (supervisor_id, confirmed_at) VALUES (:supervisor_id, :confirmed_at)
ON CONFLICT (supervisor_id) DO NOTHING

-- name: dispenser
-- What dispensers.among does not tell.
SELECT contact_phone, closed_on FROM dispensers WHERE dispenser = :dispenser

-- name: any_license
SELECT number_key FROM credentials WHERE credential = 'csp' ORDER BY number_key LIMIT 1

-- name: review
SELECT 1 AS is_known FROM reviews
WHERE patient_key = :patient_key AND reviewed_on = :reviewed_on AND reviewed_at = :reviewed_at
    AND reviewer_id = :reviewer_id AND prescriber_id = :prescriber_id AND part = :part
LIMIT 1
