-- The NCPDP number that a user has reported since registering. If it is empty, that of the form applies (rules 22, 115).
ALTER TABLE accounts ADD COLUMN ncpdp TEXT NOT NULL DEFAULT '';
