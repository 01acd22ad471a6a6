-- name: record
-- A bounce continues the address's series, unless the previous one is too old.
INSERT INTO forwarding_failures (address_key, since_at, failed_at) VALUES (:address_key, :now, :now)
ON CONFLICT (address_key) DO UPDATE SET failed_at = excluded.failed_at,
    since_at = CASE WHEN forwarding_failures.failed_at < :forget_before THEN excluded.since_at ELSE forwarding_failures.since_at END

-- name: recent
-- The addresses with a bounce since a moment, each with the open account that has it, if there is one.
SELECT f.address_key, f.since_at,
    (SELECT account_id FROM accounts WHERE email_key = f.address_key AND state IN ('active', 'suspended') LIMIT 1) AS account_id
FROM forwarding_failures f
WHERE f.failed_at > :since
ORDER BY f.failed_at DESC
