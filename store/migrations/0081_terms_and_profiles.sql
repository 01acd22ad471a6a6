-- What users agree to (rule 26). A version that was published without its text has NULL.
ALTER TABLE terms ADD COLUMN text TEXT;

-- A phone number that the user reported (rule 22). Until then it is NULL, and the one on the registration form applies.
ALTER TABLE accounts ADD COLUMN phone TEXT;

-- The changes that the administrators' daily e-mail lists.
CREATE INDEX account_history_reported ON account_history (changed_at) WHERE actor = 'user';
