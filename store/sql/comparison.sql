-- name: read
SELECT next_offset, server, lost_no, lost_at FROM journal_comparison

-- name: server
SELECT {server} AS server

-- name: advance
-- Of two processes that began at the same offset, the first one advances it.
UPDATE journal_comparison SET next_offset = :next_offset, server = :server
WHERE coalesce(next_offset, -1) = :began_at_offset AND lost_no IS NULL

-- name: record_loss
UPDATE journal_comparison SET lost_no = :no, lost_at = :lost_at WHERE lost_no IS NULL

-- name: restart
UPDATE journal_comparison SET next_offset = :next_offset, server = '', lost_no = NULL, lost_at = NULL

-- name: remember
INSERT INTO journal_record_ids (no, record_id) VALUES (:no, :record_id)
ON CONFLICT (no) DO UPDATE SET record_id = excluded.record_id

-- name: record_id
SELECT record_id FROM journal_record_ids WHERE no = :no

-- name: forget
DELETE FROM journal_record_ids WHERE no < :before_no
