-- name: put
-- Stores a message until it is due. If it already waits, this changes the time and the reason.
INSERT INTO deferred (seq, kind, sender, message_id, properties, body, code, text, attempts, deferred_at, due_at, gives_up_at,
    waits_for, in_line, place, cause)
VALUES (:seq, :kind, :sender, :message_id, :properties, :body, :code, :text, :attempts, :deferred_at, :due_at, :gives_up_at,
    :waits_for, :in_line, :place, :cause)
ON CONFLICT (seq) DO UPDATE SET code = excluded.code, text = excluded.text, attempts = excluded.attempts,
    due_at = excluded.due_at, gives_up_at = excluded.gives_up_at, leased_until = NULL,
    waits_for = excluded.waits_for, in_line = excluded.in_line, place = excluded.place, cause = excluded.cause

-- name: postpone sqlite
-- Messages that wait behind another one are not due. So many of them do not slow down the search for others.
UPDATE deferred SET due_at = :later WHERE seq IN (
    SELECT d.seq FROM (SELECT * FROM deferred WHERE due_at <= :now ORDER BY due_at, seq LIMIT 1000) d
    WHERE d.in_line = 1 AND d.gives_up_at > :now
        AND EXISTS (SELECT 1 FROM deferred e WHERE e.waits_for = d.waits_for AND e.seq < d.seq AND e.in_line = 1))

-- name: postpone postgres
-- OFFSET prevents a join, and + 0 leaves only the index of the line. Other plans read the table for each message.
UPDATE deferred SET due_at = :later WHERE seq = ANY(ARRAY(
    SELECT d.seq FROM deferred d
    WHERE d.seq = ANY(ARRAY(SELECT seq FROM deferred WHERE due_at <= :now ORDER BY due_at, seq LIMIT 1000))
        AND d.in_line = 1 AND d.gives_up_at > :now
        AND EXISTS (SELECT 1 FROM deferred e WHERE e.waits_for = d.waits_for AND e.seq + 0 < d.seq AND e.in_line = 1 OFFSET 0)
    FOR UPDATE SKIP LOCKED))

-- name: next_in_line
-- The first message that still waits for the prerequisite is due now.
UPDATE deferred SET due_at = deferred_at
WHERE seq = (SELECT min(seq) FROM deferred WHERE waits_for = :waits_for AND in_line = 1)

-- name: lease sqlite
-- Reserves the messages that are due for one process. The attempt is counted before the message is handled. If an earlier
-- lease ended without an outcome, its process died, and the attempt counts as lost. A message that must keep its order is left
-- out while an earlier one waits for the same prerequisite.
UPDATE deferred SET leased_until = :leased_until, attempts = attempts + 1,
    lost_turns = lost_turns + CASE WHEN leased_until IS NULL THEN 0 ELSE 1 END
WHERE seq IN (
    SELECT d.seq FROM deferred d WHERE d.due_at <= :now AND (d.leased_until IS NULL OR d.leased_until <= :now)
        AND (d.in_line = 0 OR d.gives_up_at <= :now OR NOT EXISTS (
            SELECT 1 FROM deferred e WHERE e.waits_for = d.waits_for AND e.seq < d.seq AND e.in_line = 1))
        AND (d.kind IN (SELECT value FROM json_each(:kinds))) = (:are_kinds_wanted = 1)
    ORDER BY d.due_at, d.seq LIMIT :limit)
RETURNING seq, kind, sender, message_id, properties, body, code, text, attempts, lost_turns, deferred_at, due_at, gives_up_at,
    waits_for, in_line, (SELECT received_at FROM inbox WHERE inbox.seq = deferred.seq) AS received_at

-- name: lease postgres
-- The array is made once. With IN, some plans repeat the search for each row, and each search finds the next message.
UPDATE deferred SET leased_until = :leased_until, attempts = attempts + 1,
    lost_turns = lost_turns + CASE WHEN leased_until IS NULL THEN 0 ELSE 1 END
WHERE seq = ANY(ARRAY(
    SELECT d.seq FROM deferred d WHERE d.due_at <= :now AND (d.leased_until IS NULL OR d.leased_until <= :now)
        AND (d.in_line = 0 OR d.gives_up_at <= :now OR NOT EXISTS (
            SELECT 1 FROM deferred e WHERE e.waits_for = d.waits_for AND e.seq < d.seq AND e.in_line = 1))
        AND (d.kind = ANY (ARRAY(SELECT jsonb_array_elements_text(CAST(:kinds AS jsonb))))) = (:are_kinds_wanted = 1)
    ORDER BY d.due_at, d.seq LIMIT :limit FOR UPDATE SKIP LOCKED))
RETURNING seq, kind, sender, message_id, properties, body, code, text, attempts, lost_turns, deferred_at, due_at, gives_up_at,
    waits_for, in_line, (SELECT received_at FROM inbox WHERE inbox.seq = deferred.seq) AS received_at

-- name: renew sqlite
-- Changes 0 rows if the attempt is over, like ``hold``.
UPDATE deferred SET leased_until = :leased_until WHERE seq = :seq AND attempts = :attempts AND leased_until IS NOT NULL

-- name: renew postgres
-- The transaction that handles the message locks its row, which already keeps other processes from leasing it.
UPDATE deferred SET leased_until = :leased_until
WHERE seq = (SELECT seq FROM deferred WHERE seq = :seq AND attempts = :attempts AND leased_until IS NOT NULL FOR UPDATE SKIP LOCKED)

-- name: hold
-- Locks the message until its outcome is stored. Changes 0 rows if another process has it, if a failover has given its
-- number to another message, or if this attempt has already deferred it again, which ended the lease. Only the dry run of a
-- replay has no lease, and its attempt has the number 0.
UPDATE deferred SET leased_until = leased_until
WHERE seq = :seq AND attempts = :attempts AND sender = :sender AND message_id = :message_id
    AND (leased_until IS NOT NULL OR attempts = 0)

-- name: take
-- Deletes the message, because its outcome is stored in the same transaction. Changes 0 rows if it was deferred again, or if
-- another process has it.
DELETE FROM deferred WHERE seq = :seq AND attempts = :attempts AND leased_until IS NOT NULL

-- name: lines
-- The first message that waits for each prerequisite, among those that keep their order.
SELECT waits_for, min(seq) AS first FROM deferred
WHERE in_line = 1 AND waits_for {in texts :things} GROUP BY waits_for

-- name: lines_locked sqlite
-- SQLite has one writer, so it needs no lock.
SELECT waits_for, min(seq) AS first FROM deferred
WHERE in_line = 1 AND waits_for IN (SELECT value FROM json_each(:things)) GROUP BY waits_for

-- name: lines_locked postgres
-- The lock keeps the first one in line until the new message stands behind it. So its end makes the new one due.
SELECT head.waits_for, head.seq AS first FROM jsonb_array_elements_text(CAST(:things AS jsonb)) AS asked (thing), LATERAL (
    SELECT waits_for, seq FROM deferred WHERE waits_for = asked.thing AND in_line = 1 ORDER BY seq LIMIT 1 FOR UPDATE) AS head

-- name: wake
-- The prerequisite exists now, so all messages that wait for it are due.
UPDATE deferred SET due_at = :now WHERE waits_for {in texts :things}

-- name: overdue
-- Since when a message is due although no process handles it. A message that waits behind another one has no time of its own.
SELECT d.due_at FROM deferred d WHERE d.due_at <= :now AND (d.leased_until IS NULL OR d.leased_until <= :now)
    AND (d.in_line = 0 OR NOT EXISTS (
        SELECT 1 FROM deferred e WHERE e.waits_for = d.waits_for AND e.seq < d.seq AND e.in_line = 1))
ORDER BY d.due_at, d.seq LIMIT 1

-- name: causes
-- Waiting messages by cause, oldest first, with the newest one of each. :recent is the beginning of "now".
-- Without + 0, PostgreSQL may search the whole table backward for each cause.
SELECT g.cause, g.number, g.oldest_at, g.newest_at, g.recent, d.kind, d.code, d.text, d.place FROM (
    SELECT cause, count(*) AS number, min(deferred_at) AS oldest_at, max(deferred_at) AS newest_at,
        count(CASE WHEN deferred_at > :recent THEN 1 END) AS recent
    FROM deferred GROUP BY cause
) AS g JOIN deferred d ON d.seq = (
    SELECT max(n.seq + 0) FROM deferred n WHERE n.cause = g.cause AND n.deferred_at = g.newest_at)
ORDER BY g.oldest_at, g.cause

-- name: of_message
SELECT seq, code, text, attempts, deferred_at, due_at, gives_up_at FROM deferred WHERE seq = :seq
