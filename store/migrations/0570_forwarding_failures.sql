-- Addresses that pass our emails on to another mailbox, which rejects them. since_at is the first such bounce of a series.
CREATE TABLE forwarding_failures (
    address_key TEXT PRIMARY KEY,
    since_at TEXT NOT NULL,
    failed_at TEXT NOT NULL
);
CREATE INDEX forwarding_failures_by_time ON forwarding_failures (failed_at);
