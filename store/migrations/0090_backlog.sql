-- Messages that were taken from the broker and wait for their sender's turn. They enter the inbox when they are processed.
-- attempts counts the leases that began. lease is a random name of the last one.
CREATE TABLE backlog (
    no {identity},
    queue TEXT NOT NULL,
    sender TEXT NOT NULL,
    message_id TEXT NOT NULL,
    kind TEXT NOT NULL,
    digest TEXT NOT NULL,
    reply_to TEXT NOT NULL,
    properties TEXT NOT NULL,
    body_bytes BIGINT NOT NULL,
    unpacked_bytes BIGINT NOT NULL,
    received_at TEXT NOT NULL,
    attempts BIGINT NOT NULL DEFAULT 0,
    lease TEXT,
    leased_until TEXT
);
CREATE INDEX backlog_lines ON backlog (queue, sender, no);
CREATE UNIQUE INDEX backlog_once ON backlog (message_id, sender, digest, reply_to);
CREATE INDEX backlog_by_age ON backlog (received_at);

-- The bodies are apart and never change, because the journal copies a whole row at each update.
-- They are cut into parts, because drivers and triggers hold several copies of a value in memory.
CREATE TABLE backlog_bodies (
    no BIGINT NOT NULL,
    part BIGINT NOT NULL,
    body {blob} NOT NULL,
    PRIMARY KEY (no, part)
);

-- The number of each sender's last turn. The sender with the lowest number is next.
CREATE TABLE backlog_turns (
    queue TEXT NOT NULL,
    sender TEXT NOT NULL,
    turn BIGINT NOT NULL,
    PRIMARY KEY (queue, sender)
);
CREATE INDEX backlog_turns_in_order ON backlog_turns (turn);

-- Everything that reached the queue before read_to has been taken from it.
CREATE TABLE queue_marks (
    queue TEXT PRIMARY KEY,
    read_to TEXT NOT NULL
);
