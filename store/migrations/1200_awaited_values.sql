-- Rules 47 and 93: Each record that an error awaits has one row with its valid values, so that a report can judge it like a fill.
-- The row lasts as long as the wait, which may outlast the reminders. Its subject now only tells it from the others.
ALTER TABLE open_errors ADD COLUMN is_dismissed BIGINT NOT NULL DEFAULT 0;
CREATE INDEX open_errors_awaited ON open_errors (dispenser, prescription_number) WHERE (corrected_at IS NULL OR is_dismissed = 1);
CREATE INDEX open_errors_awaited_by_message ON open_errors (seq, no) WHERE (corrected_at IS NULL OR is_dismissed = 1);
DROP INDEX open_errors_of;
DROP INDEX open_errors_by_message;
DROP INDEX open_errors_by_prescription;
ALTER TABLE error_subjects ADD COLUMN error_no BIGINT NOT NULL DEFAULT 0;
ALTER TABLE error_subjects ADD COLUMN rejected_on TEXT NOT NULL DEFAULT '';
ALTER TABLE error_subjects ADD COLUMN status TEXT NOT NULL DEFAULT '';
ALTER TABLE error_subjects ADD COLUMN quantity TEXT NOT NULL DEFAULT '';
ALTER TABLE error_subjects ADD COLUMN may_be_refill BIGINT NOT NULL DEFAULT 0;
ALTER TABLE error_subjects ADD COLUMN is_ambiguous BIGINT NOT NULL DEFAULT 0;
ALTER TABLE error_subjects ADD COLUMN original TEXT NOT NULL DEFAULT '';
ALTER TABLE error_subjects ADD COLUMN said_at TEXT NOT NULL DEFAULT '';
ALTER TABLE error_subjects ADD COLUMN born_on TEXT NOT NULL DEFAULT '';
ALTER TABLE error_subjects ADD COLUMN sounds TEXT NOT NULL DEFAULT '';
ALTER TABLE error_subjects ADD COLUMN digest TEXT NOT NULL DEFAULT '';

-- Release 0.17.0 stored no values, but a digest of the patient as the subject. Its rows keep the error number 0.
INSERT INTO error_subjects (subject, seq, dispenser, prescription_number, filled_on, ends_on, digest, error_no, rejected_on, status,
    may_be_refill)
SELECT e.no || ' ' || coalesce(s.subject, ''), e.seq, e.dispenser, e.prescription_number, e.filled_on, coalesce(s.ends_on, ''),
    coalesce(s.subject, ''), e.no, e.reported_on, CASE WHEN e.awaited_change LIKE '["void"%' OR e.checks = 'R32' THEN 'void' ELSE '' END,
    CASE WHEN e.fill_number = '0' AND e.partial_fill = '0' THEN 0 ELSE 1 END
FROM open_errors AS e LEFT JOIN error_subjects AS s ON s.subject <> ''
    AND s.seq = e.seq AND s.dispenser = e.dispenser AND s.prescription_number = e.prescription_number AND s.filled_on = e.filled_on
WHERE e.corrected_at IS NULL AND e.problem = 'records';

-- The error of a failed file had a list of its records. Release 0.6.0 left it empty if any file would do.
UPDATE open_errors SET awaited_records = '[["", "0001-01-01", "new", "", "9999-12-31"]]'
WHERE corrected_at IS NULL AND problem = 'failed_file' AND awaited_records = '[]';
INSERT INTO error_subjects (subject, seq, dispenser, prescription_number, filled_on, ends_on, digest, error_no, rejected_on, status,
    quantity, may_be_refill)
SELECT r.no || ' ' || r.status || ' ' || r.quantity || ' ' || r.filled_through || coalesce(s.subject, ''), r.seq, r.dispenser,
    r.prescription_number, r.filled_on, coalesce(s.ends_on, r.filled_through), coalesce(s.subject, ''), r.no, r.reported_on, r.status,
    r.quantity, 1
FROM (
    SELECT e.no, e.seq, e.dispenser, e.reported_on, item.value ->> 0 AS prescription_number, item.value ->> 1 AS filled_on,
        coalesce(item.value ->> 2, 'new') AS status, coalesce(item.value ->> 3, '') AS quantity,
        coalesce(item.value ->> 4, '') AS filled_through
{sqlite_only} FROM open_errors AS e, json_each(e.awaited_records) AS item
{postgres_only} FROM open_errors AS e, json_array_elements(CAST(e.awaited_records AS json)) AS item
    WHERE e.corrected_at IS NULL AND e.problem = 'failed_file'
) AS r LEFT JOIN error_subjects AS s ON s.subject <> '' AND s.error_no = 0 AND r.status <> 'void'
    AND s.seq = r.seq AND s.dispenser = r.dispenser AND s.prescription_number = r.prescription_number AND s.filled_on = r.filled_on;
UPDATE open_errors SET awaited_records = '[]' WHERE corrected_at IS NULL AND problem = 'failed_file';

-- An error from before 0.17.0 gets the patient of the voided record that it was to replace. Without said_at, only the patient counts.
INSERT INTO error_subjects (subject, seq, dispenser, prescription_number, filled_on, ends_on, error_no, rejected_on, born_on, original)
SELECT e.no || ' voided ' || d.patient_born_on, e.seq, e.dispenser, e.prescription_number, e.filled_on, '', e.no, e.reported_on,
    d.patient_born_on, max(d.original)
FROM error_subjects AS s JOIN open_errors AS e ON e.corrected_at IS NULL AND e.problem = 'records'
    AND e.seq = s.seq AND e.dispenser = s.dispenser AND e.prescription_number = s.prescription_number AND e.filled_on = s.filled_on
JOIN dispensations AS d ON d.dispenser = s.dispenser AND d.prescription_number = s.prescription_number
WHERE s.subject = '' AND d.state = 'voided' AND d.patient_born_on <> '' AND NOT EXISTS (
    SELECT 1 FROM dispensations AS a
    WHERE a.dispenser = d.dispenser AND a.prescription_number = d.prescription_number AND a.filled_on = d.filled_on AND a.state = 'active')
GROUP BY e.no, e.seq, e.dispenser, e.prescription_number, e.filled_on, e.reported_on, d.patient_born_on;

-- After R05, the date filled may be the wrong one, so it counts as unknown.
UPDATE error_subjects SET filled_on = '' WHERE error_no IN (
    SELECT no FROM open_errors WHERE corrected_at IS NULL AND problem = 'records' AND checks LIKE '%R05%');

CREATE INDEX error_subjects_by_error ON error_subjects (error_no, filled_on, prescription_number);
CREATE INDEX error_subjects_by_prescription ON error_subjects (ltrim(replace(prescription_number, ',', ''), '0'), dispenser);
CREATE INDEX error_subjects_by_birth ON error_subjects (born_on);
CREATE INDEX error_subjects_by_sounds ON error_subjects (sounds);
CREATE INDEX error_subjects_by_digest ON error_subjects (digest);
