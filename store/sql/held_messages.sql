-- name: all
-- The open dead letters, and the deferred messages that wait for a retry or were replayed, without their bodies.
-- One statement reads both tables, so that a message is not missed while it moves from one to the other.
SELECT l.seq, l.kind, l.sender, (SELECT received_at FROM inbox WHERE inbox.seq = l.seq) AS received_at
FROM dead_letters l WHERE l.state = 'open' AND l.kind LIKE :kinds
UNION ALL
SELECT d.seq, d.kind, d.sender, (SELECT received_at FROM inbox WHERE inbox.seq = d.seq) AS received_at
FROM deferred d WHERE d.code IN ('handler_failed', 'conflict', 'replayed') AND d.kind LIKE :kinds

-- name: envelope
-- A dead letter keeps its body after a replay, so a message may have several equal rows.
SELECT kind, sender, message_id, properties, body FROM dead_letters WHERE seq = :seq
UNION ALL SELECT kind, sender, message_id, properties, body FROM deferred WHERE seq = :seq
LIMIT 1
