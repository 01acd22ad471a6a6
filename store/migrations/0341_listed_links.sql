-- Rule 130: For a link that an import created, its asked_at at that time, and the last message of an import that listed it.
-- If asked_at is another time by now, the link was ended and added again in this system.
ALTER TABLE delegate_links ADD COLUMN imported_at TEXT;
ALTER TABLE delegate_links ADD COLUMN listed_seq BIGINT NOT NULL DEFAULT 0;
CREATE INDEX delegate_links_imported ON delegate_links (listed_seq, no) WHERE state = 'approved' AND asked_at = imported_at;

-- An import dates a link's request and its approval to the very beginning of a day.
UPDATE delegate_links SET imported_at = asked_at WHERE asked_at = decided_at AND substr(asked_at, 15) = '00:00.000000Z';
