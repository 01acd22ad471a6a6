-- The roster check reads the few users who belong to an agency, and each one's former addresses (rule 8).
CREATE INDEX registrations_with_agency ON registrations (no) WHERE (CAST(applicant AS {json}) ->> 'agency_name') IS NOT NULL;
CREATE INDEX address_changes_used_by_account ON address_changes (account_id) WHERE state = 'used';
