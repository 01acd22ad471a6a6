-- name: seconds sqlite
-- SQLite has the clock of this machine.
SELECT (julianday('now') - 2440587.5) * 86400 AS seconds

-- name: seconds postgres
SELECT CAST(extract(epoch FROM clock_timestamp()) AS DOUBLE PRECISION) AS seconds

-- name: confirmed_date
SELECT max(confirmed_on) AS confirmed_on FROM confirmed_dates WHERE confirmed_on <= :today

-- name: confirm_date
INSERT INTO confirmed_dates (confirmed_on) VALUES (:today) ON CONFLICT DO NOTHING

-- name: future_runs
SELECT max(for_date) AS for_date FROM sweep_runs
WHERE for_date > :today AND ran_at > :believed_to AND sweep NOT LIKE 'early %'

-- name: forget_runs
-- The runs are kept (rule 62) under a name that no sweep has.
UPDATE sweep_runs SET sweep = 'early ' || sweep || ' ' || ran_at WHERE for_date > :today AND sweep NOT LIKE 'early %'

-- name: forget_steps
DELETE FROM sweeps_begun WHERE for_date > :today

-- name: forget_sections
UPDATE digest_sections SET for_date = '0001-01-01' WHERE for_date > :today

-- name: believed_runs
-- The last run of each sweep, without those of the future.
SELECT sweep, max(for_date) AS for_date, max(ran_at) AS ran_at FROM sweep_runs
WHERE for_date <= substr(CAST(:believed_to AS TEXT), 1, 10) AND sweep NOT LIKE 'early %' GROUP BY sweep
UNION ALL SELECT sweep, substr(slot, 1, 16), ran_at FROM interval_runs WHERE ran_at <= CAST(:believed_to AS TEXT)
ORDER BY sweep

-- name: outgoing_ahead
-- Outgoing messages that were made in the future, or whose next attempt is too far away.
SELECT no FROM outbox WHERE channel IN ('mail', 'event', 'answer') AND state = 'due' AND due_at > :believed_to
    AND ((created_at > :believed_to AND due_at >= created_at) OR (attempts > 0 AND due_at > :pause_to))
LIMIT 1000

-- name: hurry_outgoing
UPDATE outbox SET due_at = :now WHERE no = :no AND state = 'due'

-- name: leases_ahead
SELECT no FROM outbox WHERE state IN ('claimed', 'handed_over') AND leased_until > :lease_to LIMIT 1000

-- name: shorten_lease
UPDATE outbox SET leased_until = :leased_until WHERE no = :no AND leased_until > :leased_until

-- name: waiting_ahead
-- Only a message that is due can have a lease, so one with a lease from the future may have any due time.
SELECT seq FROM deferred
WHERE (due_at > :believed_to AND (deferred_at > :believed_to OR due_at > :pause_to)) OR leased_until > :lease_to LIMIT 1000

-- name: hurry_waiting
UPDATE deferred SET due_at = :now, deferred_at = CASE WHEN deferred_at > :now THEN :now ELSE deferred_at END,
    leased_until = CASE WHEN leased_until > :leased_until THEN :leased_until ELSE leased_until END
WHERE seq = :seq
