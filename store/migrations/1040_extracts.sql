-- Rule 130: The time of each imported extract, as its fills have it. The newest says how far the previous system's data reaches.
CREATE TABLE extracts (said_at TEXT PRIMARY KEY);
INSERT INTO extracts (said_at)
SELECT said_at FROM dispensations WHERE said_at LIKE '0%'
UNION SELECT confirmed_at FROM dispensations WHERE confirmed_at LIKE '0%';

-- The rows that each run of an extract rejected. A run of corrected rows has a negative number.
CREATE TABLE extract_runs (
    said_at TEXT NOT NULL,
    run TEXT NOT NULL,
    rejected_rows BIGINT NOT NULL,
    PRIMARY KEY (said_at, run)
);
