-- Rule 12: The reminders and the announced expiration date of each registration, link request and role change.
CREATE TABLE waits (
    wait_key TEXT PRIMARY KEY,
    since TEXT NOT NULL,
    expires_on TEXT,
    is_announced BIGINT NOT NULL,
    is_stranded BIGINT NOT NULL,
    reminded_on TEXT
);

-- Rule 7: How often the delegate has asked this supervisor.
ALTER TABLE delegate_links ADD COLUMN request_count BIGINT NOT NULL DEFAULT 1;
CREATE INDEX delegate_links_asked ON delegate_links (no) WHERE state = 'asked';
