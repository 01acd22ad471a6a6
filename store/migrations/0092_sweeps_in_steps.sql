-- Daily sweeps that have written some of their steps, and how many notices these had. The last step moves the row to sweep_runs.
CREATE TABLE sweeps_begun (
    sweep TEXT NOT NULL,
    for_date TEXT NOT NULL,
    notices BIGINT NOT NULL,
    PRIMARY KEY (sweep, for_date)
);

-- What a slow section of the administrators' digest found last time, as JSON. It names accounts by their ids, and no patient.
CREATE TABLE digest_sections (
    place BIGINT PRIMARY KEY,
    for_date TEXT NOT NULL,
    found TEXT NOT NULL
);

-- Without these, a cleanup reads all rows that must stay before it knows that it is done.
CREATE INDEX history_copies_by_age ON history_copies (made_at) WHERE key_id > '';
CREATE INDEX login_failures_by_lock ON login_failures (locked_until, failing_since);
DROP INDEX login_failures_by_age;
