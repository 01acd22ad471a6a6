-- Whether a failure of ours keeps a submission's fills out of patient reports (rule 90). store/messaging/held_messages.py
-- describes the values. The index lets a report find an owner's oldest such submission without reading the others.
ALTER TABLE inbox ADD COLUMN hold TEXT NOT NULL DEFAULT '';
-- The condition is spelled differently from that of inbox_by_owner, so that no query can use the wrong one of the two.
CREATE INDEX inbox_by_hold ON inbox (hold, owner_key, received_at)
WHERE state IN ('waiting', 'dead') AND substr(kind, 1, 13) = 'dispensation.';
