-- name: open_error
-- Rule 42: Only an administrator may close the error about a skipped day.
SELECT no AS error_id, seq, dispenser FROM open_errors WHERE no = :error_id AND corrected_at IS NULL AND problem <> 'missing_days'

-- name: close
UPDATE open_errors SET corrected_at = :closed_at WHERE no = :error_id AND corrected_at IS NULL

-- name: stored_fills
-- The active records that fit an open error. An empty field of the error matches any value.
SELECT {fill_key} FROM dispensations
WHERE dispenser = :dispenser AND prescription_number = :prescription_number AND state = 'active'
    AND CAST(:filled_on AS TEXT) IN ('', filled_on) AND CAST(:fill_number AS TEXT) IN ('', CAST(fill_number AS TEXT))
    AND CAST(:partial_fill AS TEXT) IN ('', CAST(partial_fill AS TEXT))
ORDER BY filled_on, fill_number, partial_fill, quantity
