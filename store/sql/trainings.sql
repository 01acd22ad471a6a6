-- name: outstanding sqlite
-- Without statistics, SQLite would choose the index by state and read all active accounts.
SELECT no, account_id, approved_at, training_grace_role, (
    SELECT max(c.ended_at) FROM change_requests AS c WHERE c.account_id = accounts.account_id AND c.what = 'role' AND c.state = 'approved'
) AS role_changed_at
FROM accounts INDEXED BY accounts_active_by_role
WHERE state = 'active' AND role = :role AND no > :after_no
    AND (SELECT 1 FROM trainings WHERE registration_id = accounts.account_id) IS NULL
ORDER BY no LIMIT :limit

-- name: outstanding postgres
-- Rule 8: The active accounts of a role that have no training, page by page.
SELECT no, account_id, approved_at, training_grace_role, (
    SELECT max(c.ended_at) FROM change_requests AS c WHERE c.account_id = accounts.account_id AND c.what = 'role' AND c.state = 'approved'
) AS role_changed_at
FROM accounts
WHERE state = 'active' AND role = :role AND no > :after_no
    AND (SELECT 1 FROM trainings WHERE registration_id = accounts.account_id) IS NULL
ORDER BY no LIMIT :limit

-- name: grace
SELECT 1 AS has_grace FROM accounts WHERE account_id = :account_id AND training_grace_role = role
