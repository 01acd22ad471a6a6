-- Imported users who are told to set a password (rule 130). invited_on is empty until then.
-- At most per_day are told a day; 0 means that the invitation is called off.
CREATE TABLE invitations (
    no {identity},
    account_id TEXT NOT NULL UNIQUE,
    per_day BIGINT NOT NULL,
    invited_on TEXT NOT NULL
);
CREATE INDEX invitations_by_day ON invitations (invited_on, no);
