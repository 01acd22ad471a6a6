-- name: one
SELECT since, expires_on, is_announced, is_stranded, reminded_on, requester_count, supervisor_count
FROM waits WHERE wait_key = :wait_key

-- name: put
-- A date that was announced is never replaced by an earlier one.
INSERT INTO waits (wait_key, since, expires_on, is_announced, is_stranded, reminded_on, requester_count, supervisor_count)
VALUES (:wait_key, :since, :expires_on, :is_announced, :is_stranded, :reminded_on, :requester_count, :supervisor_count)
ON CONFLICT (wait_key) DO UPDATE
SET since = excluded.since, is_announced = excluded.is_announced, is_stranded = excluded.is_stranded,
    reminded_on = excluded.reminded_on, requester_count = excluded.requester_count, supervisor_count = excluded.supervisor_count,
    expires_on = CASE WHEN excluded.expires_on > coalesce(waits.expires_on, '') THEN excluded.expires_on ELSE waits.expires_on END
