-- name: insert_with_changes
INSERT INTO open_errors (seq, sender, dispenser, prescription_number, filled_on, checks, reported_on, problem, file_digest,
    awaited_records, special_changes)
VALUES (:seq, :sender, :number, '', '', :checks, :reported_on, 'failed_file', :file_digest, :awaited_records, :special_changes)

-- name: open
-- The awaited errors of failed files that name these pharmacies, and of these senders' files that name no known pharmacy.
SELECT e.no, e.seq, e.sender, e.dispenser AS number, e.reported_on, e.checks, e.special_changes, e.is_dismissed, s.contact,
    s.transaction_control
FROM open_errors AS e CROSS JOIN submissions AS s
WHERE s.seq = e.seq AND (e.corrected_at IS NULL OR e.is_dismissed = 1) AND e.prescription_number = '' AND e.problem = 'failed_file'
    AND e.dispenser {in texts :numbers} AND (e.dispenser <> '' OR e.sender {in texts :senders})

-- name: awaited
SELECT n.dispenser, e.no, e.reported_on FROM dispenser_numbers AS n CROSS JOIN open_errors AS e
WHERE n.dispenser {in texts :dispensers} AND e.dispenser = n.number AND e.prescription_number = '' AND e.corrected_at IS NULL
    AND e.problem = 'failed_file'

-- name: awaited_days
SELECT DISTINCT filled_on, CASE WHEN prescription_number = '' THEN ends_on END AS unreadable_through
FROM error_subjects WHERE error_no = :error_no AND filled_on <> ''

-- name: stored_fills sqlite
-- Each item of the JSON list has the dispenser, the prescription number and the date filled.
SELECT d.prescription_number, d.filled_on, d.quantity, d.state, d.original, d.said_at, d.confirmed_at
FROM json_each(:fills) AS asked CROSS JOIN dispensations AS d
WHERE d.dispenser = asked.value ->> 0 AND d.prescription_number = asked.value ->> 1 AND d.filled_on = asked.value ->> 2

-- name: stored_fills postgres
SELECT d.prescription_number, d.filled_on, d.quantity, d.state, d.original, d.said_at, d.confirmed_at
FROM jsonb_array_elements(CAST(:fills AS jsonb)) AS asked(value) JOIN dispensations AS d
  ON d.dispenser = asked.value ->> 0 AND d.prescription_number = asked.value ->> 1 AND d.filled_on = asked.value ->> 2

-- name: close
UPDATE open_errors SET corrected_at = :corrected_at, is_dismissed = 0, special_changes = '[]' WHERE no = :no
