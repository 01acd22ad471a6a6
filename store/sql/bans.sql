-- name: sanctions
-- A row on hold has not ended its sanction yet.
SELECT credential, match_key, status, lapses_on, CASE WHEN source = 'message' THEN as_of ELSE message_as_of END AS message_at
FROM credentials WHERE status IN ('suspended', 'surrendered', 'revoked')
UNION ALL SELECT credential, match_key, ended_sanction, lapses_on, message_as_of
FROM credentials WHERE hold <> '' AND hold IN ('pending', 'held') AND (ended_sanction <> '') IS TRUE

-- name: barred
-- Deactivating an account does not end an administrator's suspension.
SELECT account_id FROM accounts WHERE state = 'revoked'
UNION SELECT account_id FROM suspensions WHERE ended_at IS NULL AND cause = 'administrator'

-- name: barred_at
SELECT max(changed_at) AS changed_at FROM account_history
WHERE account_id = :account_id AND what IN ('suspended', 'revoked') AND ground NOT LIKE 'credential:%'

-- name: changed
SELECT DISTINCT account_id FROM account_history
WHERE account_id {in texts :account_ids} AND (changed_at >= :since) IS TRUE

-- name: suspension_starts
SELECT cause, since_at FROM suspensions WHERE account_id = :account_id AND ended_at IS NULL ORDER BY cause
