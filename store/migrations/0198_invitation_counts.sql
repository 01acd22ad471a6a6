-- Rule 5: How often the holder of a CSP registration was reminded to register. Only the latest earlier reminder is known.
ALTER TABLE credentials ADD COLUMN invitation_count BIGINT NOT NULL DEFAULT 0;
UPDATE credentials SET invitation_count = 1 WHERE invited_on <> '';
