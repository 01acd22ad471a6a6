-- name: insert
INSERT INTO open_errors (seq, sender, dispenser, prescription_number, filled_on, checks, reported_on, problem, file_digest,
    awaited_records)
VALUES (:seq, :sender, :number, '', '', :checks, :reported_on, 'failed_file', :file_digest, :awaited_records)

-- name: open sqlite
-- The open errors of failed files that name these pharmacies, and of these senders' files that name no known pharmacy.
SELECT e.no, e.sender, e.dispenser AS number, e.reported_on, e.file_digest, e.awaited_records, e.checks,
    s.contact, s.transaction_control
FROM open_errors AS e CROSS JOIN submissions AS s
WHERE s.seq = e.seq AND e.corrected_at IS NULL AND e.prescription_number = '' AND e.problem = 'failed_file'
    AND e.dispenser IN (SELECT value FROM json_each(:numbers))
    AND (e.dispenser <> '' OR e.sender IN (SELECT value FROM json_each(:senders)))

-- name: open postgres
SELECT e.no, e.sender, e.dispenser AS number, e.reported_on, e.file_digest, e.awaited_records, e.checks,
    s.contact, s.transaction_control
FROM open_errors AS e JOIN submissions AS s ON s.seq = e.seq
WHERE e.corrected_at IS NULL AND e.prescription_number = '' AND e.problem = 'failed_file'
    AND e.dispenser IN (SELECT jsonb_array_elements_text(CAST(:numbers AS jsonb)))
    AND (e.dispenser <> '' OR e.sender IN (SELECT jsonb_array_elements_text(CAST(:senders AS jsonb))))

-- name: open_under_number
-- The open errors of the files that failed under a transaction number.
SELECT e.no, e.sender, e.dispenser AS number, e.reported_on, e.file_digest, e.awaited_records, e.checks,
    s.contact, s.transaction_control
FROM submissions AS s CROSS JOIN open_errors AS e
WHERE s.sender = :sender AND s.transaction_control = :transaction_control AND s.contact = :contact
    AND e.seq = s.seq AND e.corrected_at IS NULL AND e.problem = 'failed_file'

-- name: set_awaited
UPDATE open_errors SET awaited_records = :awaited_records WHERE no = :no

-- name: close
UPDATE open_errors SET corrected_at = :corrected_at, awaited_records = '[]' WHERE no = :no
