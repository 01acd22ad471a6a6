-- name: accounts
-- Rule 20: The accounts in any state that have or had this address, the newest first.
SELECT account_id, role, state, email_key FROM accounts WHERE account_id IN (
    SELECT account_id FROM accounts WHERE email_key = :email_key
    UNION SELECT registration_id FROM registrations WHERE email_key = :email_key
    UNION SELECT account_id FROM address_changes WHERE lower(new_email) = :email_key AND state = 'used')
ORDER BY no DESC

-- name: of_role sqlite
-- Without statistics, SQLite would choose the index by state and read all active accounts.
SELECT email FROM accounts INDEXED BY accounts_active_by_role WHERE role = :role AND state = 'active' ORDER BY no

-- name: of_role postgres
-- Rule 10: The addresses of a role's active accounts.
SELECT email FROM accounts WHERE role = :role AND state = 'active' ORDER BY no

-- name: last_closed
SELECT account_id FROM accounts WHERE email_key = :email_key AND state IN ('revoked', 'deactivated') ORDER BY no DESC LIMIT 1
