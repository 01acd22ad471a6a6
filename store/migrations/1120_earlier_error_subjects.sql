-- Rule 47: Earlier releases did not store whose a rejected record is. An empty digest asks a job to take the patient from a
-- voided record of its prescription. A report finds the error by an active record anyway.
INSERT INTO error_subjects (subject, seq, dispenser, prescription_number, filled_on, ends_on)
SELECT DISTINCT '', e.seq, e.dispenser, e.prescription_number, e.filled_on, ''
FROM open_errors AS e
WHERE e.corrected_at IS NULL AND e.problem = 'records' AND e.awaited_change NOT LIKE '["void"%' AND EXISTS (
    SELECT 1 FROM dispensations AS d
    WHERE d.dispenser = e.dispenser AND d.prescription_number = e.prescription_number AND d.state = 'voided');
