-- name: insert
-- Changes 0 rows if a session has this hash.
INSERT INTO sessions (session_hash, holder, holder_id, address, seen_at, ends_at)
VALUES (:session_hash, :holder, :holder_id, :address, :seen_at, :ends_at) ON CONFLICT (session_hash) DO NOTHING

-- name: one
SELECT session_hash, holder, holder_id, address, seen_at, ends_at FROM sessions WHERE session_hash = :session_hash

-- name: save
-- Changes 0 rows if the session has ended.
UPDATE sessions SET holder = :holder, seen_at = :seen_at, ends_at = :ends_at WHERE session_hash = :session_hash

-- name: end
DELETE FROM sessions WHERE session_hash = :session_hash

-- name: end_all_of
DELETE FROM sessions WHERE holder_id = :holder_id AND session_hash <> :but

-- name: forget_before sqlite
-- Deletes sessions whose greatest age is over.
DELETE FROM sessions WHERE session_hash IN (
    SELECT session_hash FROM sessions WHERE ends_at < :moment ORDER BY ends_at LIMIT :limit)

-- name: forget_before postgres
DELETE FROM sessions WHERE session_hash = ANY (ARRAY(
    SELECT session_hash FROM sessions WHERE ends_at < :moment ORDER BY ends_at LIMIT :limit))

-- name: is_pharmacy_contact
SELECT 1 AS found FROM dispensers WHERE lower(contact_email) = :address_key
UNION ALL SELECT 1 FROM further_contacts WHERE address_key = :address_key LIMIT 1

-- name: has_tickets
SELECT 1 AS found FROM tickets WHERE lower(requester_email) = :address_key LIMIT 1
