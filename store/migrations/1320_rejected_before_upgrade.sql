-- Rule 93: The errors of the releases before 0.17.0 did not tell a new record from a revision. The upgrade to 0.17.0 copied them
-- all as new records, and stored its last message in earlier_messages.
ALTER TABLE rejected_new_records ADD COLUMN may_be_revision BIGINT NOT NULL DEFAULT 0;
UPDATE rejected_new_records SET may_be_revision = 1 WHERE seq <= (SELECT max(last_seq) FROM earlier_messages);
