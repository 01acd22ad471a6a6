-- What users agree to (rule 26). A version that was published without its text has NULL.
ALTER TABLE terms ADD COLUMN text TEXT;
