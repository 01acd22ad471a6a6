-- name: insert
INSERT INTO reporting_gaps (dispenser, missing_from, missing_to, seq, number)
VALUES (:dispenser, :missing_from, :missing_to, :seq, :number)

-- name: delete
DELETE FROM reporting_gaps WHERE dispenser = :dispenser AND missing_from = :missing_from

-- name: of_dispensers
SELECT g.dispenser, g.missing_from, g.missing_to, g.seq, g.number, g.number <> '' AND (SELECT count(*) FROM open_errors AS e
    WHERE e.seq = g.seq AND e.dispenser = g.number AND e.problem = 'missing_days' AND e.corrected_at IS NULL) = 0 AS is_dismissed
FROM reporting_gaps AS g WHERE g.dispenser {in texts :dispensers}

-- name: of_error
SELECT g.dispenser, g.missing_from, g.missing_to, g.seq, g.number, g.number <> '' AND (SELECT count(*) FROM open_errors AS e
    WHERE e.seq = g.seq AND e.dispenser = g.number AND e.problem = 'missing_days' AND e.corrected_at IS NULL) = 0 AS is_dismissed
FROM reporting_gaps AS g WHERE g.seq = :seq AND g.number = :number AND g.number <> ''

-- name: open_error
-- Does nothing if the error is open already.
INSERT INTO open_errors (seq, sender, dispenser, prescription_number, filled_on, checks, reported_on, problem)
SELECT CAST(:seq AS BIGINT), CAST(:sender AS TEXT), CAST(:number AS TEXT), '', '', '',
    CAST(:reported_on AS TEXT), 'missing_days'
WHERE NOT EXISTS (SELECT 1 FROM open_errors
    WHERE seq = :seq AND dispenser = :number AND problem = 'missing_days' AND corrected_at IS NULL)

-- name: close_error
-- The error stays open while any of its gaps is left.
UPDATE open_errors SET corrected_at = :corrected_at
WHERE seq = :seq AND dispenser = :number AND problem = 'missing_days' AND corrected_at IS NULL
    AND NOT EXISTS (SELECT 1 FROM reporting_gaps AS g WHERE g.seq = :seq AND g.number = :number)
