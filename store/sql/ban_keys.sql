-- name: all sqlite
SELECT (
    SELECT group_concat(coalesce((
        SELECT max(changed_at) FROM account_history
        WHERE account_id = barred.account_id AND what IN ('suspended', 'revoked')), '') || ' ' || account_id, ',')
    FROM (SELECT account_id FROM accounts WHERE state = 'revoked'
        UNION ALL SELECT account_id FROM suspensions WHERE ended_at IS NULL AND cause = 'administrator') AS barred) AS decisions,
    (SELECT group_concat(no || ' ' || status, ',') FROM credentials WHERE status IN ('suspended', 'surrendered', 'revoked')) AS sanctions

-- name: all postgres
SELECT (
    SELECT string_agg(coalesce((
        SELECT max(changed_at) FROM account_history
        WHERE account_id = barred.account_id AND what IN ('suspended', 'revoked')), '') || ' ' || account_id, ',')
    FROM (SELECT account_id FROM accounts WHERE state = 'revoked'
        UNION ALL SELECT account_id FROM suspensions WHERE ended_at IS NULL AND cause = 'administrator') AS barred) AS decisions,
    (SELECT string_agg(no || ' ' || status, ',') FROM credentials WHERE status IN ('suspended', 'surrendered', 'revoked')) AS sanctions

-- name: holders
SELECT account_id FROM held_credentials WHERE match_key = (SELECT match_key FROM credentials WHERE no = :no)
