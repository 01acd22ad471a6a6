-- name: insert
INSERT INTO reporting_gaps (dispenser, missing_from, missing_to, seq, number)
VALUES (:dispenser, :missing_from, :missing_to, :seq, :number)

-- name: delete
DELETE FROM reporting_gaps WHERE dispenser = :dispenser AND missing_from = :missing_from

-- name: of_dispenser
SELECT dispenser, missing_from, missing_to, seq, number FROM reporting_gaps WHERE dispenser = :dispenser

-- name: of_numbers sqlite
SELECT n.number AS asked, g.dispenser, g.missing_from, g.missing_to, g.seq, g.number
FROM dispenser_numbers AS n CROSS JOIN reporting_gaps AS g
WHERE n.number IN (SELECT value FROM json_each(:numbers)) AND g.dispenser = n.dispenser

-- name: of_numbers postgres
SELECT n.number AS asked, g.dispenser, g.missing_from, g.missing_to, g.seq, g.number
FROM dispenser_numbers AS n JOIN reporting_gaps AS g ON g.dispenser = n.dispenser
WHERE n.number IN (SELECT jsonb_array_elements_text(CAST(:numbers AS jsonb)))

-- name: of_error
SELECT dispenser, missing_from, missing_to, seq, number FROM reporting_gaps WHERE seq = :seq AND number = :number

-- name: open_error
-- One open error follows up on all gaps that a message left for a dispenser.
INSERT INTO open_errors (seq, sender, dispenser, prescription_number, filled_on, checks, reported_on, problem)
VALUES (:seq, :sender, :number, '', '', '', :reported_on, 'missing_days')

-- name: close_error
-- The error stays open while any of its gaps is left.
UPDATE open_errors SET corrected_at = :corrected_at
WHERE seq = :seq AND dispenser = :number AND problem = 'missing_days' AND corrected_at IS NULL
    AND NOT EXISTS (SELECT 1 FROM reporting_gaps AS g WHERE g.seq = :seq AND g.number = :number)
