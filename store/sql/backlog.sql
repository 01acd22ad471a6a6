-- name: put
-- Returns no row for a redelivery. A repeat that wants its answer at another address is stored, so that it gets one.
INSERT INTO backlog (queue, sender, message_id, kind, digest, reply_to, properties, body_bytes, unpacked_bytes, received_at)
VALUES (:queue, :sender, :message_id, :kind, :digest, :reply_to, :properties, :body_bytes, :unpacked_bytes, :received_at)
ON CONFLICT (message_id, sender, digest, reply_to) DO NOTHING
RETURNING no

-- name: put_body
INSERT INTO backlog_bodies (no, part, body) VALUES (:no, :part, :body)

-- name: compress_quickly sqlite
SELECT 1 AS unchanged

-- name: compress_quickly postgres
-- PostgreSQL compresses large values, and its default method is several times slower than LZ4. Older servers have no choice.
SELECT set_config(name, 'lz4', true) AS method FROM pg_settings
WHERE name = 'default_toast_compression' AND 'lz4' = ANY (enumvals)

-- name: heads
-- The first message of each sender, with one step through the index for each. Who was served longest ago comes first.
WITH RECURSIVE senders (sender) AS (
    SELECT min(sender) FROM backlog WHERE queue = :queue
    UNION ALL SELECT (SELECT min(b.sender) FROM backlog b WHERE b.queue = :queue AND b.sender > s.sender)
    FROM senders s WHERE s.sender IS NOT NULL
)
SELECT b.sender, b.unpacked_bytes, b.attempts, b.leased_until
FROM senders s
JOIN backlog b ON b.no = (SELECT no FROM backlog WHERE queue = :queue AND sender = s.sender ORDER BY no LIMIT 1)
LEFT JOIN backlog_turns t ON t.queue = b.queue AND t.sender = b.sender
ORDER BY coalesce(t.turn, 0), b.no

-- name: serve
-- Puts the sender behind all others. On PostgreSQL this row also keeps two processes from leasing its messages at once.
INSERT INTO backlog_turns (queue, sender, turn) VALUES (:queue, :sender, (SELECT coalesce(max(turn), 0) + 1 FROM backlog_turns))
ON CONFLICT (queue, sender) DO UPDATE SET turn = excluded.turn

-- name: line
SELECT no, sender, message_id, kind, properties, unpacked_bytes, received_at, attempts, leased_until FROM backlog
WHERE queue = :queue AND sender = :sender ORDER BY no LIMIT :limit

-- name: try_lock sqlite
SELECT no FROM backlog WHERE no = :no

-- name: try_lock postgres
-- Returns no row while another transaction is storing the message.
SELECT no FROM backlog WHERE no = :no FOR UPDATE SKIP LOCKED

-- name: lease
-- The attempt is counted before it begins, because the process may end during it.
UPDATE backlog SET lease = :lease, leased_until = :leased_until, attempts = attempts + 1
WHERE queue = :queue AND sender = :sender AND no >= :first AND no <= :last

-- name: bodies sqlite
SELECT o.no, o.part, o.body, b.body_bytes FROM backlog b JOIN backlog_bodies o ON o.no = b.no
WHERE b.no >= :first AND b.no <= :last AND b.lease = :lease

-- name: bodies postgres
-- With a plain join, PostgreSQL reads all bodies for each message if the statistics say that there are none.
SELECT o.no, o.part, o.body, b.body_bytes
FROM backlog b CROSS JOIN LATERAL (SELECT no, part, body FROM backlog_bodies WHERE no = b.no OFFSET 0) o
WHERE b.no >= :first AND b.no <= :last AND b.lease = :lease

-- name: renew sqlite
UPDATE backlog SET leased_until = :leased_until WHERE no = :no AND lease = :lease

-- name: renew postgres
-- The transaction that finishes the message locks its row. To wait for it would hold a connection, and make parsing pause.
UPDATE backlog SET leased_until = :leased_until
WHERE no = (SELECT no FROM backlog WHERE no = :no AND lease = :lease FOR UPDATE SKIP LOCKED)

-- name: give_back
UPDATE backlog SET lease = NULL, leased_until = NULL, attempts = attempts - 1 WHERE no = :no AND lease = :lease

-- name: remove
-- The lease is part of the condition, because SQLite gives the number of a deleted row to the next one.
DELETE FROM backlog WHERE no = :no AND lease = :lease

-- name: remove_body
DELETE FROM backlog_bodies WHERE no = :no

-- name: senders
SELECT queue, sender, count(*) AS number, sum(body_bytes) AS body_bytes, min(received_at) AS oldest_at FROM backlog
GROUP BY queue, sender ORDER BY oldest_at, queue, sender

-- name: has_records_of
-- Whether anything but a zero report waits for a sender that may report for this dispenser.
SELECT no FROM backlog WHERE kind <> 'dispensation.zero_reported'
    AND sender IN (SELECT sender FROM dispenser_submitters WHERE dispenser = :dispenser) LIMIT 1

-- name: oldest
SELECT min(received_at) AS received_at FROM backlog

-- name: has
SELECT no FROM backlog WHERE message_id = :message_id AND sender = :sender LIMIT 1

-- name: with_id
SELECT sender, message_id, kind, body_bytes, received_at, attempts,
    (SELECT count(*) FROM backlog e WHERE e.queue = b.queue AND e.sender = b.sender AND e.no < b.no) AS ahead
FROM backlog b WHERE message_id = :message_id ORDER BY no

-- name: date_back
-- A message was received when it entered the backlog, not when it left.
UPDATE inbox SET received_at = :received_at WHERE seq = :seq

-- name: mark
INSERT INTO queue_marks (queue, read_to) VALUES (:queue, :read_to)
ON CONFLICT (queue) DO UPDATE SET read_to = excluded.read_to, is_held = 0

-- name: hold
INSERT INTO queue_marks (queue, read_to, is_held) VALUES (:queue, :read_to, 1)
ON CONFLICT (queue) DO UPDATE SET is_held = 1,
    read_to = CASE WHEN queue_marks.read_to > excluded.read_to THEN excluded.read_to ELSE queue_marks.read_to END

-- name: marks
SELECT queue, read_to FROM queue_marks
