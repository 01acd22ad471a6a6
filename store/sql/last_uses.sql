-- name: one
SELECT used_on FROM last_uses WHERE account_id = :account_id

-- name: save
INSERT INTO last_uses (account_id, used_on) VALUES (:account_id, :used_on)
ON CONFLICT (account_id) DO UPDATE SET used_on = excluded.used_on WHERE last_uses.used_on < excluded.used_on
