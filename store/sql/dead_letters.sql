-- name: put
-- Stores a message that failed for good, with the reason.
INSERT INTO dead_letters (seq, kind, sender, message_id, properties, body, origin, code, field, text, faults, attempts,
    died_at, state, place, cause)
VALUES (:seq, :kind, :sender, :message_id, :properties, :body, :origin, :code, :field, :text, :faults, :attempts,
    :died_at, :state, :place, :cause)

-- name: listed
-- Dead letters without their bodies, oldest first. An empty parameter selects all.
SELECT no, seq, kind, sender, message_id, origin, code, field, text, attempts, died_at, state, resolved_at, resolved_by,
    resolved_why, place, cause
FROM dead_letters
WHERE (:state = '' OR state = :state) AND (:kind = '' OR kind = :kind) AND (:code = '' OR code = :code)
    AND (:sender = '' OR sender = :sender) AND no > :after
ORDER BY no LIMIT :limit

-- name: one
SELECT no, seq, kind, sender, message_id, properties, body, origin, code, field, text, faults, attempts, died_at, state,
    resolved_at, resolved_by, resolved_why, place, cause
FROM dead_letters WHERE no = :no

-- name: lock_open
UPDATE dead_letters SET attempts = attempts WHERE no = :no AND state = 'open'

-- name: resolve
-- An open dead letter was replayed or discarded. Changes 0 rows if someone else was first.
UPDATE dead_letters SET state = :state, resolved_at = :resolved_at, resolved_by = :resolved_by, resolved_why = :resolved_why
WHERE no = :no AND state = 'open'

-- name: of_message
-- Refused messages are left out, because their answer gives the reason.
SELECT no, origin, code, field, text, place, attempts, died_at, state, resolved_at, resolved_by, resolved_why FROM dead_letters
WHERE seq = :seq AND state <> 'refused' ORDER BY no

-- name: record_act
-- What an operator did, and why.
INSERT INTO operator_acts (act, object, operator, why, acted_at) VALUES (:act, :object, :operator, :why, :acted_at)

-- name: unauthorised
-- Rule 61: Senders of several messages that they may not send, since a moment.
SELECT sender, count(*) AS number FROM (
    SELECT sender, code FROM dead_letters WHERE state = 'open' AND died_at >= :since
    UNION ALL SELECT sender, code FROM dead_letters WHERE state = 'refused' AND died_at >= :since
) AS recent WHERE code = 'not_authorised' GROUP BY sender HAVING count(*) >= :least ORDER BY sender

-- name: causes
-- Open dead letters by cause, oldest first, with the newest one of each. :recent is the beginning of "now".
-- A message is tried several times before it becomes a dead letter, so arrived_at is when the earliest ones were received.
SELECT c.cause, c.number, c.oldest_at, c.newest_at, c.newest_no, c.recent, l.kind, l.code, l.field, l.text, l.place,
    (SELECT min(i.received_at) FROM inbox i WHERE i.seq IN (
        SELECT o.seq FROM dead_letters o WHERE o.state = 'open' AND o.cause = c.cause ORDER BY o.died_at LIMIT 100)) AS arrived_at
FROM (
    SELECT g.cause, g.number, g.oldest_at, g.newest_at, g.recent,
        (SELECT max(n.no) FROM dead_letters n WHERE n.state = 'open' AND n.cause = g.cause AND n.died_at = g.newest_at) AS newest_no
    FROM (
        SELECT cause, count(*) AS number, min(died_at) AS oldest_at, max(died_at) AS newest_at,
            count(CASE WHEN died_at > :recent THEN 1 END) AS recent
        FROM dead_letters WHERE state = 'open' GROUP BY cause
    ) AS g
) AS c JOIN dead_letters l ON l.no = c.newest_no ORDER BY c.oldest_at, c.cause

-- name: numbers_of_cause
-- The open dead letters of a cause up to a number, oldest first. The index alone has the answer.
SELECT no FROM dead_letters WHERE state = 'open' AND cause = :cause AND no <= :upto ORDER BY died_at, no

-- name: newest_of_cause
SELECT no, seq, kind, sender, died_at, attempts FROM dead_letters WHERE state = 'open' AND cause = :cause
ORDER BY died_at DESC, no DESC LIMIT :limit

-- name: outcomes_of_cause
-- The replayed and discarded messages of a cause, by their current state. Old messages have left the inbox.
SELECT state, count(DISTINCT seq) AS number FROM (
    SELECT l.seq, coalesce((SELECT i.state FROM inbox i WHERE i.seq = l.seq),
        CASE l.state WHEN 'discarded' THEN 'discarded' ELSE 'done' END) AS state
    FROM dead_letters l WHERE l.cause = :cause AND l.resolved_at IS NOT NULL
) AS resolved GROUP BY state ORDER BY state
