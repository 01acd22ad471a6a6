-- Rule 6: An applicant who returns with another email address is found by the date of birth. Officers give a badge number instead.
CREATE INDEX registrations_by_birth ON registrations ((CAST(applicant AS {json}) ->> 'date_of_birth'));
CREATE INDEX registrations_by_badge ON registrations ((CAST(applicant AS {json}) ->> 'badge_number'));
