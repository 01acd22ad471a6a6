-- name: insert_with_changes
INSERT INTO open_errors (seq, sender, dispenser, prescription_number, filled_on, checks, reported_on, problem, file_digest,
    awaited_records, special_changes)
VALUES (:seq, :sender, :number, '', '', :checks, :reported_on, 'failed_file', :file_digest, :awaited_records, :special_changes)

-- name: open sqlite
-- The open errors of failed files that name these pharmacies, and of these senders' files that name no known pharmacy.
SELECT e.no, e.seq, e.sender, e.dispenser AS number, e.reported_on, e.awaited_records, e.checks,
    e.special_changes, s.contact, s.transaction_control
FROM open_errors AS e CROSS JOIN submissions AS s
WHERE s.seq = e.seq AND e.corrected_at IS NULL AND e.prescription_number = '' AND e.problem = 'failed_file'
    AND e.dispenser IN (SELECT value FROM json_each(:numbers))
    AND (e.dispenser <> '' OR e.sender IN (SELECT value FROM json_each(:senders)))

-- name: open postgres
SELECT e.no, e.seq, e.sender, e.dispenser AS number, e.reported_on, e.awaited_records, e.checks,
    e.special_changes, s.contact, s.transaction_control
FROM open_errors AS e JOIN submissions AS s ON s.seq = e.seq
WHERE e.corrected_at IS NULL AND e.prescription_number = '' AND e.problem = 'failed_file'
    AND e.dispenser = ANY (ARRAY(SELECT jsonb_array_elements_text(CAST(:numbers AS jsonb))))
    AND (e.dispenser <> '' OR e.sender IN (SELECT jsonb_array_elements_text(CAST(:senders AS jsonb))))

-- name: awaited sqlite
SELECT n.dispenser, e.reported_on, e.awaited_records FROM dispenser_numbers AS n CROSS JOIN open_errors AS e
WHERE n.dispenser IN (SELECT value FROM json_each(:dispensers)) AND e.dispenser = n.number AND e.prescription_number = ''
    AND e.corrected_at IS NULL AND e.problem = 'failed_file'

-- name: awaited postgres
SELECT n.dispenser, e.reported_on, e.awaited_records FROM dispenser_numbers AS n JOIN open_errors AS e ON e.dispenser = n.number
WHERE n.dispenser = ANY (ARRAY(SELECT jsonb_array_elements_text(CAST(:dispensers AS jsonb)))) AND e.prescription_number = ''
    AND e.corrected_at IS NULL AND e.problem = 'failed_file'

-- name: stored_fills sqlite
-- Each item of the JSON list has the dispenser, the prescription number and the date filled.
SELECT d.prescription_number, d.filled_on, d.quantity, d.state, d.original, d.said_at, d.confirmed_at
FROM json_each(:fills) AS asked CROSS JOIN dispensations AS d
WHERE d.dispenser = asked.value ->> 0 AND d.prescription_number = asked.value ->> 1 AND d.filled_on = asked.value ->> 2

-- name: stored_fills postgres
SELECT d.prescription_number, d.filled_on, d.quantity, d.state, d.original, d.said_at, d.confirmed_at
FROM jsonb_array_elements(CAST(:fills AS jsonb)) AS asked(value) JOIN dispensations AS d
  ON d.dispenser = asked.value ->> 0 AND d.prescription_number = asked.value ->> 1 AND d.filled_on = asked.value ->> 2

-- name: set_awaited
UPDATE open_errors SET awaited_records = :awaited_records WHERE no = :no

-- name: close
UPDATE open_errors SET corrected_at = :corrected_at, awaited_records = '[]', special_changes = '[]' WHERE no = :no
