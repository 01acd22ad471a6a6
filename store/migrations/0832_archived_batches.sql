-- Rule 49: The ASAP files of one extract share its time, so the time in each file's header orders their batches.
CREATE TABLE archived_batches (
    seq BIGINT PRIMARY KEY,
    extracted_at TEXT NOT NULL,
    created_at TEXT NOT NULL
);
CREATE INDEX archived_batches_by_time ON archived_batches (extracted_at, created_at);
