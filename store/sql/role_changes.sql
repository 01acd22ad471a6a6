-- name: set_seq
UPDATE change_requests SET decided_seq = :seq WHERE change_id = :change_id

-- name: after_request
-- A role that was approved before release 0.9.0 has only a time. A replayed approval takes effect later than its number says.
SELECT c.no FROM history_requests AS r CROSS JOIN change_requests AS c
WHERE r.request_id = :request_id AND c.account_id = :account_id AND c.what = 'role' AND c.state = 'approved'
    AND (c.ended_at > r.asked_at OR coalesce(c.decided_seq > r.seq, c.ended_at = r.asked_at))
LIMIT 1

-- name: open_requests
-- The concatenation makes the database read the few open requests, instead of all that the user has ever made.
SELECT request_id FROM history_requests WHERE state IN ('received', 'approved') AND requester_id || '' = :account_id
