-- Changed rows that are in no note yet. Only a site with a journal has the triggers that fill this table.
-- change is + or -, the table, a space, and the row as JSON.
CREATE TABLE journal_changes (
    no {identity},
    change TEXT NOT NULL
);

-- Encrypted notes that the journal has not confirmed yet.
CREATE TABLE journal_notes (
    no BIGINT PRIMARY KEY,
    box {blob} NOT NULL
);

-- The newest note. format is the number of migrations for which the triggers were made, or 0 if there are none.
CREATE TABLE journal_head (
    place BIGINT PRIMARY KEY,
    note_no BIGINT NOT NULL,
    note_id TEXT NOT NULL,
    noted_at TEXT,
    format BIGINT NOT NULL
);
INSERT INTO journal_head (place, note_no, note_id, format) VALUES (0, 0, '', 0);

-- What a recovery could not restore. It needs an operator until checked_at is set.
CREATE TABLE recovery_findings (
    no {identity},
    code TEXT NOT NULL,
    text TEXT NOT NULL,
    found_at TEXT NOT NULL,
    checked_at TEXT
);
