-- name: of_open_dispensers
SELECT dispenser, contact_email, further_contacts FROM dispensers WHERE closed_on IS NULL OR closed_on >= :today

-- name: without_active_holder
-- The addresses that an account or registration once had, and that no active account has now.
SELECT asked.value AS address_key FROM {texts :addresses} AS asked
WHERE (SELECT count(*) FROM accounts WHERE email_key = asked.value AND (state = 'active') IS TRUE) = 0
    AND (SELECT count(*) FROM accounts WHERE email_key = asked.value)
        + (SELECT count(*) FROM registrations WHERE email_key = asked.value)
        + (SELECT count(*) FROM address_changes WHERE lower(new_email) = asked.value AND state = 'used') > 0

-- name: last_loss
SELECT max(changed_at) AS lost_at FROM account_history
WHERE account_id = :account_id AND what IN ('suspended', 'revoked', 'deactivated')

-- name: vacancy
SELECT moved_at FROM vacated_contacts WHERE address_key = :address_key AND is_open = 1

-- name: put_vacancy
INSERT INTO vacated_contacts (address_key, moved_at) VALUES (:address_key, :moved_at)
ON CONFLICT (address_key) DO UPDATE SET moved_at = excluded.moved_at, is_open = 1

-- name: end_vacancy
UPDATE vacated_contacts SET is_open = 0 WHERE address_key = :address_key AND is_open = 1

-- name: confirmations
SELECT account_id, situation FROM contact_confirmations WHERE address_key = :address_key

-- name: confirm
INSERT INTO contact_confirmations (address_key, account_id, situation) VALUES (:address_key, :account_id, :situation)
ON CONFLICT (address_key, account_id) DO UPDATE SET situation = excluded.situation

-- name: end_confirmation
UPDATE contact_confirmations SET situation = '' WHERE address_key = :address_key AND account_id = :account_id
