-- name: accounts
-- Rule 20: The accounts in any state that have this address or were applied for with it, the newest first.
SELECT account_id, role, state, email_key FROM accounts WHERE account_id IN (
    SELECT account_id FROM accounts WHERE email_key = :email_key
    UNION SELECT registration_id FROM registrations WHERE email_key = :email_key)
ORDER BY no DESC
