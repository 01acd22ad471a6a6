-- name: claim
-- Reserves a run of a daily sweep. Changes 0 rows if the sweep ran for this date already, on any machine.
INSERT INTO sweep_runs (sweep, for_date, ran_at, ran_by, notices) VALUES (:sweep, :for_date, :ran_at, :ran_by, 0)
ON CONFLICT DO NOTHING

-- name: last_before
-- The last date before today for which a daily sweep ran.
SELECT for_date FROM sweep_runs WHERE sweep = :sweep AND for_date < :today ORDER BY for_date DESC LIMIT 1

-- name: finish
UPDATE sweep_runs SET notices = :notices WHERE sweep = :sweep AND for_date = :for_date

-- name: claim_slot
-- Reserves a run of a sweep that runs every few minutes. Changes 0 rows if the sweep ran for this time or a later one. A time
-- in the far future came from a wrong clock and is ignored.
INSERT INTO interval_runs (sweep, slot, ran_at, ran_by, notices)
SELECT CAST(:sweep AS TEXT), CAST(:slot AS TEXT), CAST(:ran_at AS TEXT), CAST(:ran_by AS TEXT), 0 WHERE true
ON CONFLICT (sweep) DO UPDATE SET slot = excluded.slot, ran_at = excluded.ran_at, ran_by = excluded.ran_by, notices = 0
WHERE interval_runs.slot < excluded.slot OR interval_runs.slot > :unbelievable

-- name: finish_slot
UPDATE interval_runs SET notices = :notices WHERE sweep = :sweep AND slot = :slot

-- name: last_runs
-- The last run of each sweep, without those that `pmp clock` has set aside.
SELECT sweep, max(for_date) AS for_date, max(ran_at) AS ran_at FROM sweep_runs WHERE sweep NOT LIKE 'early %' GROUP BY sweep
UNION ALL SELECT sweep, substr(slot, 1, 16), ran_at FROM interval_runs
ORDER BY sweep

-- name: first_runs
-- When the first daily sweep ran for each of the last dates.
SELECT for_date, min(ran_at) AS ran_at FROM sweep_runs WHERE for_date >= :since_on AND sweep NOT LIKE 'early %' GROUP BY for_date

-- name: has_run
SELECT 1 AS found FROM sweep_runs WHERE sweep = :sweep AND for_date = :for_date

-- name: has_run_slot
-- Finds a row if claim_slot would change none.
SELECT 1 AS found FROM interval_runs WHERE sweep = :sweep AND slot >= :slot AND slot <= :unbelievable

-- name: add_step
-- Adds to the notices of a run that is under way. The row stays locked, so the steps of two machines take turns.
INSERT INTO sweeps_begun (sweep, for_date, notices) VALUES (:sweep, :for_date, :notices)
ON CONFLICT (sweep, for_date) DO UPDATE SET notices = sweeps_begun.notices + excluded.notices
RETURNING notices

-- name: end_steps
-- Forgets a run that is complete, and earlier ones that were cut off.
DELETE FROM sweeps_begun WHERE sweep = :sweep AND for_date <= :for_date

-- name: cut_off_before
SELECT for_date FROM sweeps_begun WHERE sweep = :sweep AND for_date < :today ORDER BY for_date

-- name: keep_section
INSERT INTO digest_sections (place, for_date, found) VALUES (:place, :for_date, :found)
ON CONFLICT (place) DO UPDATE SET for_date = excluded.for_date, found = excluded.found
WHERE digest_sections.for_date <= excluded.for_date

-- name: kept_section
SELECT for_date, found FROM digest_sections WHERE place = :place

-- name: lease
-- Reserves a run that counts only when it has a result. Changes 0 rows while an earlier reservation is still being renewed.
INSERT INTO sweep_runs (sweep, for_date, ran_at, ran_by, notices) VALUES (:sweep, :for_date, :ran_at, :ran_by, 0)
ON CONFLICT (sweep, for_date) DO UPDATE SET ran_at = excluded.ran_at, ran_by = excluded.ran_by
WHERE sweep_runs.ran_at <= :expired_at

-- name: renew_lease
UPDATE sweep_runs SET ran_at = :ran_at WHERE sweep = :sweep AND for_date = :for_date AND ran_by = :ran_by
