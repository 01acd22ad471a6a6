-- Rule 8: Earlier releases enforced the training only for law enforcement. Their other users keep their access without it, for as long
-- as they have this role.
ALTER TABLE accounts ADD COLUMN training_grace_role TEXT;
UPDATE accounts SET training_grace_role = role;
