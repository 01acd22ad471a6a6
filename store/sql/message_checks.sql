-- Each statement reads one page of a table. Other tables are consulted in scalar subqueries, because PostgreSQL may answer
-- EXISTS or a join by reading the whole other table.

-- name: inbox
-- The companion of a message is the row that its state requires: a deferred message or a dead letter.
SELECT seq AS no, sender, message_id, state, CASE state
    WHEN 'waiting' THEN (SELECT 1 FROM deferred AS d WHERE d.seq = i.seq)
    WHEN 'dead' THEN (SELECT max(CASE l.state WHEN 'open' THEN 1 END) FROM dead_letters AS l WHERE l.seq = i.seq)
    WHEN 'discarded' THEN (SELECT max(CASE l.state WHEN 'discarded' THEN 1 END) FROM dead_letters AS l WHERE l.seq = i.seq)
    END AS has_companion
FROM inbox AS i WHERE seq > :after ORDER BY seq LIMIT :limit

-- name: origins
SELECT seq AS no, sender, message_id FROM origins WHERE seq > :after ORDER BY seq LIMIT :limit

-- name: audit
SELECT no, actor, message_id, outcome FROM audit WHERE no > :after ORDER BY no LIMIT :limit

-- name: deferred
SELECT seq AS no, message_id, (SELECT i.state FROM inbox AS i WHERE i.seq = d.seq) AS message_state
FROM deferred AS d WHERE seq > :after ORDER BY seq LIMIT :limit

-- name: dead_letters
SELECT no, message_id, state, (SELECT i.state FROM inbox AS i WHERE i.seq = l.seq) AS message_state,
    (SELECT max(CASE WHEN o.state = 'open' AND o.no < l.no THEN 1 END) FROM dead_letters AS o WHERE o.seq = l.seq) AS has_earlier_open
FROM dead_letters AS l WHERE no > :after ORDER BY no LIMIT :limit

-- name: outbox
-- What a scheduled job sends needs no message.
SELECT no, '' AS message_id, CASE WHEN seq IS NULL THEN 1 ELSE coalesce(
    (SELECT 1 FROM inbox AS i WHERE i.seq = o.seq), (SELECT 1 FROM origins AS k WHERE k.seq = o.seq)) END AS has_message
FROM outbox AS o WHERE no > :after ORDER BY no LIMIT :limit

-- name: backlog
SELECT no, message_id, (SELECT count(*) FROM backlog_bodies AS o WHERE o.no = b.no) AS has_body
FROM backlog AS b WHERE no > :after ORDER BY no LIMIT :limit
