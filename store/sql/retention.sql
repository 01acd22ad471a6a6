-- name: mark
SELECT upto FROM retention_marks WHERE chore = :chore

-- name: set_mark
INSERT INTO retention_marks (chore, upto) VALUES (:chore, :upto) ON CONFLICT (chore) DO UPDATE SET upto = excluded.upto

-- name: inbox_page
-- The next messages, whatever their age. The newest one is left out, because SQLite would use its number again.
-- The age counts from the outcome, because a file from the backlog was received before messages with lower numbers.
-- A dead letter may get its outcome months later, and must not hold up the rest.
SELECT seq AS no, CASE WHEN (SELECT 1 FROM dead_letters l WHERE l.seq = inbox.seq LIMIT 1) IS NOT NULL THEN received_at
    ELSE coalesce(settled_at, received_at) END AS made_at FROM inbox
WHERE seq > :after AND seq < (SELECT max(seq) FROM inbox) ORDER BY seq LIMIT :limit

-- name: forget_messages
-- Deletes messages with an outcome. These stay: messages with a dead letter, messages with something that was not sent yet,
-- and refused messages whose answer is still stored.
DELETE FROM inbox WHERE seq > :after AND seq <= :upto AND state IN ('done', 'refused')
    AND NOT EXISTS (SELECT 1 FROM dead_letters l WHERE l.seq = inbox.seq)
    AND NOT EXISTS (SELECT 1 FROM outbox o WHERE o.seq = inbox.seq AND (o.state <> 'sent' OR inbox.state = 'refused'))
RETURNING seq, sender, message_id, kind, state, body_bytes, received_at, settled_at

-- name: keep_origin
INSERT INTO origins (seq, sender, message_id, kind, body_bytes, received_at, settled_at)
VALUES (:seq, :sender, :message_id, :kind, :body_bytes, :received_at, :settled_at)

-- name: tally
INSERT INTO inbox_tally (day, kind, state, number) VALUES (:day, :kind, :state, :number)
ON CONFLICT (day, kind, state) DO UPDATE SET number = inbox_tally.number + excluded.number

-- name: tallied
-- How many messages were deleted from the inbox, by outcome.
SELECT state, CAST(sum(number) AS bigint) AS number FROM inbox_tally GROUP BY state ORDER BY state

-- name: outbox_page
-- The next outgoing messages, whatever their age. The newest one is left out for the same reason.
SELECT no, created_at AS made_at FROM outbox
WHERE no > :after AND no < (SELECT max(no) FROM outbox) ORDER BY no LIMIT :limit

-- name: forget_events
-- Deletes events and answers that were sent.
DELETE FROM outbox WHERE no > :after AND no <= :upto AND state = 'sent' AND channel <> 'mail' AND key IS NULL

-- name: empty_mails
-- Deletes the content of emails that were sent. The key stays and prevents a second one.
UPDATE outbox SET facts = '{}' WHERE no > :after AND no <= :upto AND state = 'sent' AND channel = 'mail'

-- name: forget_refused sqlite
-- Deletes messages that were refused. Their answers still have the reason.
DELETE FROM dead_letters WHERE no IN (
    SELECT no FROM dead_letters WHERE state = 'refused' AND died_at < :before ORDER BY died_at LIMIT :limit)

-- name: forget_refused postgres
DELETE FROM dead_letters WHERE no = ANY (ARRAY(
    SELECT no FROM dead_letters WHERE state = 'refused' AND died_at < :before ORDER BY died_at LIMIT :limit))

-- name: erase_reports sqlite
-- Erases the content of old stored reports. The row stays, because the audit trail names it.
UPDATE history_copies SET key_id = '', content = :nothing WHERE no IN (
    SELECT no FROM history_copies WHERE key_id > '' AND made_at < :before ORDER BY made_at LIMIT :limit)

-- name: erase_reports postgres
UPDATE history_copies SET key_id = '', content = :nothing WHERE no = ANY (ARRAY(
    SELECT no FROM history_copies WHERE key_id > '' AND made_at < :before ORDER BY made_at LIMIT :limit))
