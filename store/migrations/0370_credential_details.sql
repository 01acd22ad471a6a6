-- ``CredentialStatus`` explains the first two columns. last_listed_on is the date of the last list whose row changed nothing,
-- because it had no expiration date (rule 21).
ALTER TABLE credentials ADD COLUMN term_ends_on TEXT NOT NULL DEFAULT '';
ALTER TABLE credentials ADD COLUMN active_as_of TEXT NOT NULL DEFAULT '';
ALTER TABLE credentials ADD COLUMN last_listed_on TEXT NOT NULL DEFAULT '';
-- A credential that ended before the day of the report had an expiration date.
UPDATE credentials SET term_ends_on = lapses_on WHERE status NOT IN ('active', 'active_in_renewal')
    AND lapses_on < CASE WHEN source = 'message' THEN substr(as_of, 1, 10) WHEN first_listed_on = '' THEN listed_on
        ELSE first_listed_on END;

-- The status of a held credential is in the row of credentials whose kind is credential || scope.
ALTER TABLE held_credentials ADD COLUMN scope TEXT NOT NULL DEFAULT '';
