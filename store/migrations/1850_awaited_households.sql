-- Rule 93: A record with a nickname and a wrong birth date is found by the sound of its last name, with the ZIP code.
ALTER TABLE error_subjects ADD COLUMN household TEXT NOT NULL DEFAULT '';
CREATE INDEX error_subjects_by_household ON error_subjects (household);
