-- Rule 6: An applicant who returns with another email address is found by the date of birth. Officers give a badge number instead.
CREATE INDEX registrations_by_birth ON registrations ((CAST(applicant AS {json}) ->> 'date_of_birth'));
CREATE INDEX registrations_by_badge ON registrations ((CAST(applicant AS {json}) ->> 'badge_number'));

-- Some roles give neither, so they are found by the agency or by the ten digits of the phone number, which is stored as typed.
CREATE INDEX registrations_by_agency ON registrations (lower(CAST(applicant AS {json}) ->> 'agency_name'));
CREATE INDEX registrations_by_phone ON registrations (
    substr(ltrim(replace(replace(replace(replace(replace(CAST(applicant AS {json}) ->> 'phone', ' ', ''), '-', ''), '.', ''), '(', ''), ')', ''), '+1'), 1, 10));
CREATE INDEX accounts_by_phone ON accounts (
    substr(ltrim(replace(replace(replace(replace(replace(phone, ' ', ''), '-', ''), '.', ''), '(', ''), ')', ''), '+1'), 1, 10));
