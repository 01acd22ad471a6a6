-- name: put
INSERT INTO postponements (sweep, run_on, deadline_at) VALUES (:sweep, :run_on, :deadline_at)
ON CONFLICT (sweep) DO UPDATE SET run_on = excluded.run_on, deadline_at = excluded.deadline_at

-- name: end
DELETE FROM postponements WHERE sweep = :sweep AND run_on <= :run_on

-- name: all
SELECT sweep, run_on, deadline_at FROM postponements
