-- When a message or an approval last said that this is the account's number. It is empty if only the registration did (rule 21).
ALTER TABLE held_credentials ADD COLUMN confirmed_as_of TEXT NOT NULL DEFAULT '';
