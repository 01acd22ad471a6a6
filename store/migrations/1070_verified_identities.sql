-- Rules 4 and 7: The name and birth date, as JSON, that an applicant replaced after somebody had accepted or approved them.
ALTER TABLE registrations ADD COLUMN replaced_identity TEXT;
