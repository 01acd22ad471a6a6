-- name: add
INSERT INTO sealings (sender, message_id, key_id, sealed_at) VALUES (:sender, :message_id, :key_id, :sealed_at)
ON CONFLICT (sender, message_id) DO NOTHING

-- name: one
SELECT key_id, sealed_at FROM sealings WHERE sender = :sender AND message_id = :message_id

-- name: forget sqlite
DELETE FROM sealings WHERE (sender, message_id) IN (
    SELECT sender, message_id FROM sealings WHERE sealed_at < :before ORDER BY sealed_at LIMIT :limit)

-- name: forget postgres
-- The key has two columns, so the array holds the rows' physical addresses.
DELETE FROM sealings WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM sealings WHERE sealed_at < :before ORDER BY sealed_at LIMIT :limit))
