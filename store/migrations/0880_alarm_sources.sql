-- The servers, disks and components that the emails about an alert have named, as a JSON list.
-- A row counts only while its since_at is that of the alert's row in alarms, because earlier releases change only that table.
CREATE TABLE alarm_sources (
    need TEXT PRIMARY KEY,
    since_at TEXT NOT NULL,
    sources TEXT NOT NULL
);
