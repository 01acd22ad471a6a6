-- name: place
-- A report enters the backlog.
UPDATE backlog SET after_seq = (SELECT coalesce(max(seq), 0) FROM inbox), taken_at = :taken_at, arrived_at = :arrived_at
WHERE no = :no

-- name: hand_over
-- A report leaves the backlog, and keeps its place.
UPDATE inbox SET (after_seq, line_no, taken_at, arrived_at) = (
    SELECT b.after_seq, b.no, b.taken_at, b.arrived_at FROM backlog b
    WHERE b.no = :no AND b.sender = inbox.sender AND b.message_id = inbox.message_id)
WHERE seq = :seq

-- name: recover
-- A message that the recovery makes a dead letter keeps the time of its first receipt, too.
UPDATE inbox SET taken_at = :taken_at, arrived_at = :arrived_at, received_at = :arrived_at WHERE seq = :seq

-- name: keep_header
UPDATE inbox SET made_at = :made_at WHERE seq = :seq

-- name: among sqlite
SELECT i.seq, i.after_seq, i.line_no, i.made_at, coalesce(i.taken_at, i.settled_at, i.received_at) AS taken_at,
    coalesce(i.arrived_at, i.received_at) AS arrived_at, i.sender, i.kind,
    i.after_seq IS NULL AND i.taken_at IS NOT NULL AS is_recovered
FROM json_each(:seqs) AS asked CROSS JOIN inbox AS i WHERE i.seq = asked.value

-- name: among postgres
SELECT seq, after_seq, line_no, made_at, coalesce(taken_at, settled_at, received_at) AS taken_at,
    coalesce(arrived_at, received_at) AS arrived_at, sender, kind,
    after_seq IS NULL AND taken_at IS NOT NULL AS is_recovered
FROM inbox WHERE seq = ANY (ARRAY(SELECT CAST(jsonb_array_elements_text(CAST(:seqs AS jsonb)) AS BIGINT)))

-- name: last_in_backlog
SELECT coalesce(arrived_at, received_at) AS arrived_at FROM backlog WHERE queue = :queue AND sender = :sender ORDER BY no DESC LIMIT 1

-- name: last_in_inbox
SELECT coalesce(arrived_at, received_at) AS arrived_at FROM inbox WHERE kind = :kind AND state = 'done' AND sender = :sender
ORDER BY received_at DESC, seq DESC LIMIT 1
