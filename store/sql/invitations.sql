-- name: forget_waiting
UPDATE invitations SET per_day = 0 WHERE invited_on = '' AND per_day > 0

-- name: line_up
-- Active imported accounts without a password that were never invited.
INSERT INTO invitations (account_id, per_day, invited_on)
SELECT account_id, CAST(:per_day AS BIGINT), '' FROM accounts
WHERE state = 'active' AND password_expires_on = :never
ORDER BY no
ON CONFLICT (account_id) DO UPDATE SET per_day = excluded.per_day WHERE invitations.invited_on = ''

-- name: count_in_line
SELECT count(*) AS number FROM invitations WHERE invited_on = '' AND per_day > 0

-- name: count_on
SELECT count(*) AS number FROM invitations WHERE invited_on = :invited_on

-- name: waiting
-- Those next in line who are still active and still have no password.
SELECT a.account_id, a.email, a.first_name, a.last_name, i.per_day
FROM invitations AS i JOIN accounts AS a ON a.account_id = i.account_id
WHERE i.invited_on = '' AND i.per_day > 0 AND a.state = 'active' AND a.password_hash = ''
ORDER BY i.no LIMIT :limit

-- name: mark
UPDATE invitations SET invited_on = :invited_on WHERE account_id = :account_id AND invited_on = '' AND per_day > 0
    AND EXISTS (SELECT 1 FROM accounts WHERE account_id = :account_id AND state = 'active' AND password_hash = '')

-- name: in_line
SELECT no, account_id FROM invitations WHERE invited_on = '' AND per_day > 0 AND no > :after ORDER BY no LIMIT :limit

-- name: forget_if_needless
UPDATE invitations SET per_day = 0 WHERE account_id = :account_id AND invited_on = ''
    AND NOT EXISTS (SELECT 1 FROM accounts WHERE account_id = :account_id AND state = 'active' AND password_hash = '')
