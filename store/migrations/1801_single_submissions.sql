-- Rule 47: Lists and reminders find an error through its submission, which a single record did not have.
INSERT INTO submissions (sender, transaction_control, status, verdict, version, file_name, body_bytes, report, received_at, seq)
SELECT min(e.sender), 'record#' || e.seq, 'refused', 'refused', 'JSON', 'Single record', 0,
    '{"version": "JSON", "transaction": "record#' || e.seq || '", "status": "refused", "code": "nothing_stored", '
        || '"text": "The record has not taken effect.", "verdict": "refused", "pharmacies": [], "zero_reports": 0, '
        || '"zero_reports_in_error": 0, "faults": [], "faults_total": 0}',
    coalesce((SELECT i.received_at FROM inbox AS i WHERE i.seq = e.seq), max(e.reported_on) || 'T12:00:00.000000Z'), e.seq
FROM open_errors AS e
WHERE (e.corrected_at IS NULL OR e.is_dismissed = 1) AND e.problem = 'records'
    AND NOT EXISTS (SELECT 1 FROM submissions AS s WHERE s.seq = e.seq)
GROUP BY e.seq;

INSERT INTO submission_pharmacies (dispenser, submission_no, number, seq, is_alone)
SELECT DISTINCT n.dispenser, s.no, n.number, s.seq, 1
FROM open_errors AS e JOIN submissions AS s ON s.seq = e.seq JOIN dispenser_numbers AS n ON n.number = e.dispenser
WHERE (e.corrected_at IS NULL OR e.is_dismissed = 1) AND s.transaction_control = 'record#' || s.seq
ON CONFLICT DO NOTHING;
