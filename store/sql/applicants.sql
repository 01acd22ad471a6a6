-- name: by_address
-- Rule 2: At most one open registration has an address.
SELECT registration_id FROM registrations WHERE email_key = :email_key AND decided_at IS NULL

-- name: last_by_address
SELECT registration_id FROM registrations WHERE email_key = :email_key ORDER BY no DESC LIMIT 1

-- name: hold
-- Other transactions cannot change the registration until this one ends. SQLite has one writer, so it needs no lock.
SELECT registration_id FROM registrations WHERE registration_id = :registration_id AND decided_at IS NULL {for_update}

-- name: set_password
-- The new revision makes an approval start again that has read the old password.
UPDATE registrations SET password_hash = :password_hash, revision = revision + 1
WHERE registration_id = :registration_id AND password_hash = :replaces AND decided_at IS NULL
