-- name: one
SELECT account_id, key_id, seed, last_step, failures, recovery_hashes, added_at FROM second_factors
WHERE account_id = :account_id

-- name: put
INSERT INTO second_factors (account_id, key_id, seed, last_step, failures, recovery_hashes, added_at)
VALUES (:account_id, :key_id, :seed, :last_step, :failures, :recovery_hashes, :added_at)
ON CONFLICT (account_id) DO UPDATE SET key_id = excluded.key_id, seed = excluded.seed, last_step = excluded.last_step,
    failures = excluded.failures, recovery_hashes = excluded.recovery_hashes, added_at = excluded.added_at

-- name: set_use
UPDATE second_factors SET last_step = :last_step, failures = :failures, recovery_hashes = :recovery_hashes
WHERE account_id = :account_id

-- name: remove
DELETE FROM second_factors WHERE account_id = :account_id

-- name: per_key
SELECT key_id, count(*) AS number FROM second_factors GROUP BY key_id

-- name: with_key
SELECT account_id, key_id, seed, last_step, failures, recovery_hashes, added_at FROM second_factors
WHERE key_id = :key_id AND account_id > :after ORDER BY account_id LIMIT :limit

-- name: set_seed
-- Changes 0 rows if the user replaced the factor in the meantime.
UPDATE second_factors SET key_id = :key_id, seed = :seed WHERE account_id = :account_id AND seed = :was
