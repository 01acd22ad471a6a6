-- Rule 4: What an administrator has written to the applicant about a deficient document.
ALTER TABLE registration_documents ADD COLUMN reason TEXT;
