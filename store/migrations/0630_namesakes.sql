-- Rule 6: A person's other accounts are found by the last name. SQL cannot normalize a name as the workers do, so these indexes
-- have its beginning: all characters up to the first that is not an ASCII letter or digit. That of "García-Lopez" is "garc".
CREATE INDEX registrations_by_last_name ON registrations (
    substr(lower(last_name), 1, length(lower(last_name)) - length(ltrim(lower(last_name), 'abcdefghijklmnopqrstuvwxyz0123456789'))));
CREATE INDEX accounts_by_last_name ON accounts (
    substr(lower(last_name), 1, length(lower(last_name)) - length(ltrim(lower(last_name), 'abcdefghijklmnopqrstuvwxyz0123456789'))));

-- A license number and a badge number identify a person under any name. No standard role asks for both.
CREATE INDEX registrations_with_two_numbers ON registrations (no)
    WHERE (CAST(applicant AS {json}) ->> 'license_number') IS NOT NULL AND (CAST(applicant AS {json}) ->> 'badge_number') IS NOT NULL;
