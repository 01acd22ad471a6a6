-- name: all
-- The roles of open accounts, pending registrations and pending role changes.
SELECT role FROM accounts WHERE state IN ('active', 'suspended')
UNION SELECT role FROM registrations WHERE decided_at IS NULL
UNION SELECT value AS role FROM change_requests WHERE state = 'open' AND what = 'role'
