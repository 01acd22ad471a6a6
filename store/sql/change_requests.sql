-- name: insert
INSERT INTO change_requests (change_id, account_id, what, value, state, asked_at, form, correction, started_by, reason, secret_hash, expires_at)
VALUES (:change_id, :account_id, :what, :value, :state, :asked_at, :form, :correction, :started_by, :reason, :secret_hash, :expires_at)

-- name: one
SELECT change_id, account_id, what, value, state, asked_at, form, correction, started_by, reason, secret_hash, expires_at, confirmed_at
FROM change_requests WHERE change_id = :change_id

-- name: open_of
SELECT change_id, account_id, what, value, state, asked_at, form, correction, started_by, reason, secret_hash, expires_at, confirmed_at
FROM change_requests WHERE account_id = :account_id AND (state = 'open') IS TRUE ORDER BY no

-- name: open
-- The newest first, page by page.
SELECT no AS mark, change_id, account_id, what, value, state, asked_at, form, correction, started_by, reason, secret_hash, expires_at, confirmed_at
FROM change_requests WHERE state = 'open' AND no < :after ORDER BY no DESC LIMIT :limit

-- name: confirm
UPDATE change_requests SET confirmed_at = :confirmed_at WHERE change_id = :change_id

-- name: end
UPDATE change_requests SET state = :state, ended_at = :ended_at WHERE change_id = :change_id

-- name: history_since
-- The account's history from the time of a request on, newest first.
SELECT what, ground, actor, reason, changed_at FROM account_history
WHERE account_id = :account_id AND changed_at >= :asked_at ORDER BY no DESC
