-- The IDs of this database's recent change records. A record of the journal with another ID is a commit that the database lacks.
CREATE TABLE journal_record_ids (
    no BIGINT PRIMARY KEY,
    record_id TEXT NOT NULL
);

-- How far the journal has been compared with this database. One row, which is in no change record.
-- next_offset: the database has every change record before this stream offset. server: the server that was compared.
-- lost_no and lost_at: the number and time of the first change record that the database lacks.
CREATE TABLE journal_comparison (
    place BIGINT PRIMARY KEY,
    next_offset BIGINT,
    server TEXT NOT NULL DEFAULT '',
    lost_no BIGINT,
    lost_at TEXT
);
INSERT INTO journal_comparison (place) VALUES (0);
