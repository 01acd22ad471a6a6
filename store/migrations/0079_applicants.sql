-- No two people have one DEA number (rule 3). Without these indexes each new form would read all others.
CREATE INDEX registrations_dea ON registrations (upper(CAST(applicant AS {json}) ->> 'dea_number'));
CREATE INDEX registrations_institution ON registrations (upper(CAST(applicant AS {json}) ->> 'institution_dea_number'));
-- The administrator who confirmed that numbers of a closed account belong to this applicant.
ALTER TABLE registrations ADD COLUMN numbers_confirmed_by TEXT;
-- The administrator who added a document that came by fax or e-mail. NULL: the applicant uploaded it.
ALTER TABLE registration_documents ADD COLUMN added_by TEXT;
-- Administrators page through the registrations of one state, or of all.
CREATE INDEX registrations_by_state ON registrations (state, state_since);
CREATE INDEX registrations_by_since ON registrations (state_since);
