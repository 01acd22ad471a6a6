-- name: publish
-- A version is published once.
INSERT INTO terms (version, effective_on, published_at, published_by)
VALUES (:version, :effective_on, :published_at, :published_by)
ON CONFLICT (version) DO NOTHING

-- name: publish_with_text
INSERT INTO terms (version, effective_on, published_at, published_by, text)
VALUES (:version, :effective_on, :published_at, :published_by, :text)
ON CONFLICT (version) DO NOTHING

-- name: cancel
INSERT INTO terms_cancellations (version, canceled_at) VALUES (:version, :canceled_at) ON CONFLICT (version) DO NOTHING

-- name: one
SELECT version, effective_on FROM terms WHERE version = :version

-- name: in_force
-- The version that applies on a date.
SELECT version, effective_on FROM terms WHERE effective_on <= :today AND version NOT IN (SELECT version FROM terms_cancellations)
ORDER BY effective_on DESC, published_at DESC, version DESC LIMIT 1

-- name: accept
-- Rule 26: Only the first acceptance of a version is stored.
INSERT INTO terms_acceptances (account_id, version, accepted_at, recorded_at)
VALUES (:account_id, :version, :accepted_at, :recorded_at)
ON CONFLICT (account_id, version) DO NOTHING

-- name: accept_at_registration
-- Rule 1: The user accepted these terms at the registration.
INSERT INTO terms_acceptances (account_id, version, accepted_at, recorded_at)
SELECT registration_id, terms_version, terms_agreed_at, submitted_at FROM registrations
WHERE registration_id = :account_id
ON CONFLICT (account_id, version) DO NOTHING

-- name: accepted
SELECT accepted_at FROM terms_acceptances WHERE account_id = :account_id AND version = :version

-- name: accepted_any
SELECT version FROM terms_acceptances WHERE account_id = :account_id LIMIT 1
