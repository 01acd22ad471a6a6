-- The status for which a license list's row with this CSP number was rejected, and the message that said so (rule 21).
ALTER TABLE held_credentials ADD COLUMN rejected_status TEXT NOT NULL DEFAULT '';
ALTER TABLE held_credentials ADD COLUMN rejected_seq BIGINT NOT NULL DEFAULT 0;
