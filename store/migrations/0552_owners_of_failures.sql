-- Whose submission a failed or deferred message is, so that a request reads only its own. handlers/secrets/held_messages.py
-- describes the key. It is NULL for the messages of earlier releases, until a scheduled job has decrypted them.
ALTER TABLE inbox ADD COLUMN owner_key TEXT;
CREATE INDEX inbox_by_owner ON inbox (owner_key) WHERE state IN ('waiting', 'dead') AND kind LIKE 'dispensation.%';

-- A late message is parked while it certainly has no effect, so that patient reports need not look at it.
ALTER TABLE projection_late ADD COLUMN is_parked BIGINT NOT NULL DEFAULT 0;
UPDATE projection_late SET is_parked = 1 WHERE (SELECT state FROM inbox WHERE inbox.seq = projection_late.seq) IN ('waiting', 'dead');
CREATE INDEX projection_late_unparked ON projection_late (seq) WHERE is_parked = 0;
