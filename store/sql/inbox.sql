-- name: claim sqlite
-- Stores all new messages and returns them. This is one statement for all messages of a transaction. The state is 'done' at
-- first, and the few messages with another outcome are updated in the same transaction. The column traceparent is no longer
-- used, but older workers may still need it. anyone_waits saves a query of its own.
INSERT INTO inbox (sender, message_id, kind, digest, body_bytes, state, traceparent, received_at, settled_at)
SELECT value ->> 0, value ->> 1, value ->> 2, value ->> 3, value ->> 4, 'done', '', :received_at, :received_at
FROM json_each(:messages) WHERE true ORDER BY key
ON CONFLICT (sender, message_id) DO NOTHING
RETURNING seq, sender, message_id, EXISTS (SELECT 1 FROM deferred WHERE waits_for IS NOT NULL) AS anyone_waits

-- name: claim postgres
-- The numbers have the order in which the messages arrived. The rows are written in the order of their keys, so two
-- transactions with the same messages do not block each other. If two messages have the same key, the first one is stored.
INSERT INTO inbox (seq, sender, message_id, kind, digest, body_bytes, state, traceparent, received_at, settled_at)
SELECT seq, value ->> 0, value ->> 1, value ->> 2, value ->> 3, (value ->> 4)::bigint, 'done', '',
       :received_at, :received_at
FROM (SELECT nextval('inbox_seq_seq') AS seq, value, place
      FROM jsonb_array_elements(CAST(:messages AS jsonb)) WITH ORDINALITY AS sent (value, place)) AS asked
ORDER BY 2, 3, place
ON CONFLICT (sender, message_id) DO NOTHING
RETURNING seq, sender, message_id, EXISTS (SELECT 1 FROM deferred WHERE waits_for IS NOT NULL) AS anyone_waits

-- name: seen
SELECT seq, sender, message_id, kind, digest, state, answer, received_at, settled_at FROM inbox
WHERE sender = :sender AND message_id = :message_id

-- name: settle sqlite
-- Stores the outcomes of many messages.
UPDATE inbox SET state = ended.value ->> 1, answer = ended.value ->> 2, settled_at = :settled_at
FROM json_each(:endings) AS ended WHERE inbox.seq = ended.value ->> 0

-- name: settle postgres
UPDATE inbox SET state = ended.value ->> 1, answer = ended.value ->> 2, settled_at = :settled_at
FROM jsonb_array_elements(CAST(:endings AS jsonb)) AS ended WHERE inbox.seq = (ended.value ->> 0)::bigint

-- name: answer sqlite
-- Stores the answers of many messages. The parameter is a JSON object with the answer for each seq, because it is faster than
-- a list.
UPDATE inbox SET answer = told.value FROM json_each(:answers) AS told WHERE inbox.seq = CAST(told.key AS INTEGER)

-- name: answer postgres
UPDATE inbox SET answer = told.value FROM jsonb_each_text(CAST(:answers AS jsonb)) AS told WHERE inbox.seq = CAST(told.key AS BIGINT)

-- name: attempts
SELECT count FROM attempts WHERE sender = :sender AND message_id = :message_id

-- name: first_attempts
SELECT sender FROM attempts ORDER BY sender, message_id LIMIT 1

-- name: set_attempts
-- Stores how many attempts of a redelivered message began. This is committed before the attempt. The number never decreases.
INSERT INTO attempts (sender, message_id, count) VALUES (:sender, :message_id, :count)
ON CONFLICT (sender, message_id) DO UPDATE SET count = excluded.count WHERE attempts.count < excluded.count

-- name: forget_attempts
-- The message has an outcome, so its attempts no longer matter.
DELETE FROM attempts WHERE sender = :sender AND message_id = :message_id

-- name: last_before_upgrade
SELECT last_seq FROM earlier_messages ORDER BY last_seq DESC LIMIT 1
