-- Each change of a dispenser's contacts (rule 61). added and removed are JSON lists of addresses.
-- changed_by is the administrator, or else the broker user that sent the message.
CREATE TABLE contact_changes (
    no {identity},
    dispenser TEXT NOT NULL,
    added TEXT NOT NULL,
    removed TEXT NOT NULL,
    changed_by TEXT NOT NULL,
    changed_at TEXT NOT NULL
);
CREATE INDEX contact_changes_of ON contact_changes (dispenser, no);
