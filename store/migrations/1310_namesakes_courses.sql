-- Rule 55: A course names its person if namesakes share its patient ID, so that two of their courses can begin on one day.
ALTER TABLE treatments RENAME TO old_treatments;
CREATE TABLE treatments (
    patient_id TEXT NOT NULL,
    prescriber TEXT NOT NULL,
    began_on TEXT NOT NULL,
    prescribed_on TEXT NOT NULL,
    last_filled_on TEXT NOT NULL,
    supply_ends_on TEXT NOT NULL,
    ends_on TEXT NOT NULL,
    records BIGINT NOT NULL,
    is_schedule_v_only BIGINT NOT NULL,
    reviewed_on TEXT,
    due_on TEXT,
    missed TEXT NOT NULL DEFAULT '',
    person TEXT NOT NULL DEFAULT '',
    PRIMARY KEY (patient_id, prescriber, began_on, person)
) {clustered};
{postgres_only} ALTER TABLE treatments SET (fillfactor = 90), ADD COLUMN duty_ends_in TEXT
{postgres_only}     GENERATED ALWAYS AS (CASE WHEN due_on IS NOT NULL THEN substr(ends_on, 1, 4) END) STORED;
INSERT INTO treatments (patient_id, prescriber, began_on, prescribed_on, last_filled_on, supply_ends_on, ends_on, records,
    is_schedule_v_only, reviewed_on, due_on, missed)
SELECT patient_id, prescriber, began_on, prescribed_on, last_filled_on, supply_ends_on, ends_on, records,
    is_schedule_v_only, reviewed_on, due_on, missed
FROM old_treatments;
DROP TABLE old_treatments;
{sqlite_only} CREATE INDEX treatments_by_prescriber ON treatments (prescriber) WHERE prescriber <> '';
{postgres_only} CREATE INDEX treatments_by_year ON treatments (duty_ends_in, prescriber) WHERE duty_ends_in IS NOT NULL;
{postgres_only} ANALYZE treatments;
INSERT INTO stale_patients (patient_key, marks, since_on)
SELECT DISTINCT patient_id, 1, '' FROM patient_proposals WHERE other_id = '' AND state = 'open'
ON CONFLICT (patient_key) DO UPDATE SET marks = stale_patients.marks + 1, since_on = '';
