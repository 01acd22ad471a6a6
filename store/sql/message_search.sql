-- name: kinds
-- The kinds in the inbox: one step through the index for each.
WITH RECURSIVE walk (kind, steps) AS (
    SELECT (SELECT kind FROM inbox WHERE kind >= '' ORDER BY kind LIMIT 1), 1
    UNION ALL
    SELECT (SELECT i.kind FROM inbox i WHERE i.kind > walk.kind ORDER BY i.kind LIMIT 1), steps + 1
    FROM walk WHERE walk.kind IS NOT NULL AND steps < :limit
)
SELECT kind FROM walk WHERE kind IS NOT NULL

-- name: senders
-- The senders in the inbox from one on: one step through the index for each.
WITH RECURSIVE walk (sender, steps) AS (
    SELECT (SELECT sender FROM inbox WHERE sender >= :first ORDER BY sender LIMIT 1), 1
    UNION ALL
    SELECT (SELECT i.sender FROM inbox i WHERE i.sender > walk.sender ORDER BY i.sender LIMIT 1), steps + 1
    FROM walk WHERE walk.sender IS NOT NULL AND steps < :limit
)
SELECT sender FROM walk WHERE sender IS NOT NULL

-- name: groups sqlite
-- The senders of each pair of kind and state: one step through the index for each.
WITH RECURSIVE walk (kind, state, sender) AS (
    SELECT pair.value ->> 0, pair.value ->> 1, (
        SELECT i.sender FROM inbox i WHERE i.kind = pair.value ->> 0 AND i.state = pair.value ->> 1 ORDER BY i.sender LIMIT 1)
    FROM json_each(:pairs) AS pair
    UNION ALL
    SELECT kind, state, (
        SELECT i.sender FROM inbox i WHERE i.kind = walk.kind AND i.state = walk.state AND i.sender > walk.sender
        ORDER BY i.sender LIMIT 1)
    FROM walk WHERE walk.sender IS NOT NULL
)
SELECT kind, state, sender FROM walk WHERE sender IS NOT NULL LIMIT :limit

-- name: groups postgres
-- The order names the time too. Without it the planner may filter the index of message ids, which begins with the sender.
WITH RECURSIVE walk (kind, state, sender) AS (
    SELECT pair.value ->> 0, pair.value ->> 1, (
        SELECT i.sender FROM inbox i WHERE i.kind = pair.value ->> 0 AND i.state = pair.value ->> 1
        ORDER BY i.sender, i.received_at LIMIT 1)
    FROM jsonb_array_elements(CAST(:pairs AS jsonb)) AS pair
    UNION ALL
    SELECT kind, state, (
        SELECT i.sender FROM inbox i WHERE i.kind = walk.kind AND i.state = walk.state AND i.sender > walk.sender
        ORDER BY i.sender, i.received_at LIMIT 1)
    FROM walk WHERE walk.sender IS NOT NULL
)
SELECT kind, state, sender FROM walk WHERE sender IS NOT NULL LIMIT :limit

-- name: newest sqlite
-- The newest messages in a period, from at most :each of every group of kind, state and sender.
SELECT m.seq, m.kind, m.state, m.sender, m.message_id, m.received_at
FROM json_each(:groups) AS asked CROSS JOIN inbox m
WHERE m.seq IN (
    SELECT i.seq FROM inbox i
    WHERE i.kind = asked.value ->> 0 AND i.state = asked.value ->> 1 AND i.sender = asked.value ->> 2
        AND i.received_at >= :since AND i.received_at <= :before_at AND (i.received_at < :before_at OR i.seq < :before_seq)
    ORDER BY i.received_at DESC, i.seq DESC LIMIT :each)
ORDER BY m.received_at DESC, m.seq DESC LIMIT :limit

-- name: newest postgres
SELECT m.seq, m.kind, m.state, m.sender, m.message_id, m.received_at
FROM jsonb_array_elements(CAST(:groups AS jsonb)) AS asked, LATERAL (
    SELECT i.seq, i.kind, i.state, i.sender, i.message_id, i.received_at FROM inbox i
    WHERE i.kind = asked.value ->> 0 AND i.state = asked.value ->> 1 AND i.sender = asked.value ->> 2
        AND i.received_at >= :since AND (i.received_at, i.seq) < (:before_at, :before_seq)
    ORDER BY i.received_at DESC, i.seq DESC LIMIT :each) AS m
ORDER BY m.received_at DESC, m.seq DESC LIMIT :limit

-- name: backlog sqlite
-- The newest messages that wait for their sender's turn, each with the number of all that match. An empty parameter selects
-- all. The backlog has a fixed limit, so it needs no index for this.
SELECT no, kind, sender, message_id, received_at, count(*) OVER () AS number FROM backlog
WHERE (:kind = '' OR kind = :kind) AND kind NOT IN (SELECT value FROM json_each(:other_than))
    AND (:sender = '' OR sender = :sender) AND received_at >= :since AND received_at < :until AND no < :before
ORDER BY no DESC LIMIT :limit

-- name: backlog postgres
SELECT no, kind, sender, message_id, received_at, count(*) OVER () AS number FROM backlog
WHERE (:kind = '' OR kind = :kind) AND kind NOT IN (SELECT jsonb_array_elements_text(CAST(:other_than AS jsonb)))
    AND (:sender = '' OR sender = :sender) AND received_at >= :since AND received_at < :until AND no < :before
ORDER BY no DESC LIMIT :limit
