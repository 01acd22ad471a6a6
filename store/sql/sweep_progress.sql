-- name: begin
-- An attempt continues the count of the earlier ones if those were making progress until recently.
INSERT INTO sweep_progress (sweep, started_at, progressed_at, attempts) VALUES (:sweep, :now, :now, 1)
ON CONFLICT (sweep) DO UPDATE SET progressed_at = excluded.progressed_at,
    attempts = CASE WHEN sweep_progress.progressed_at BETWEEN :recent_from AND :recent_to THEN sweep_progress.attempts + 1 ELSE 1 END,
    started_at = CASE WHEN sweep_progress.progressed_at BETWEEN :recent_from AND :recent_to AND sweep_progress.attempts > 0
        THEN sweep_progress.started_at ELSE excluded.started_at END

-- name: renew
UPDATE sweep_progress SET progressed_at = :now WHERE sweep = :sweep

-- name: complete
UPDATE sweep_progress SET progressed_at = :now, attempts = 0 WHERE sweep = :sweep AND attempts > 0

-- name: recent
SELECT sweep, started_at, attempts, progressed_at FROM sweep_progress
WHERE progressed_at BETWEEN :recent_from AND :recent_to ORDER BY sweep
