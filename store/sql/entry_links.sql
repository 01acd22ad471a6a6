-- name: asked_since
SELECT count(*) AS number FROM entry_links WHERE address_key = :address_key AND requested_at > :moment

-- name: replace
-- After a new request, the earlier link no longer works.
UPDATE entry_links SET state = 'replaced' WHERE address_key = :address_key AND state = 'open'

-- name: insert
INSERT INTO entry_links (link_id, address_key, secret_hash, state, requested_at, expires_at)
VALUES (:link_id, :address_key, :secret_hash, 'open', :requested_at, :expires_at)

-- name: open
SELECT address_key, secret_hash, requested_at FROM entry_links WHERE link_id = :link_id AND state = 'open' AND expires_at > :now

-- name: use
-- A link works once. Changes 0 rows if it was used or replaced before.
UPDATE entry_links SET state = 'used' WHERE link_id = :link_id AND state = 'open'

-- name: forget_before sqlite
DELETE FROM entry_links WHERE link_id IN (
    SELECT link_id FROM entry_links WHERE requested_at < :moment ORDER BY requested_at LIMIT :limit)

-- name: forget_before postgres
DELETE FROM entry_links WHERE link_id = ANY (ARRAY(
    SELECT link_id FROM entry_links WHERE requested_at < :moment ORDER BY requested_at LIMIT :limit))
