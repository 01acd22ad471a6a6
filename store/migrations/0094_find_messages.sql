-- Operators search the inbox by any combination of these columns. One index serves all of them, so a message pays for one entry.
-- The kind comes first because no other statement selects by it: none of them changes its plan.
CREATE INDEX inbox_by_kind ON inbox (kind, state, sender, received_at, seq);

-- The attempts of a message that the inbox and the dead letters do not tell. A message that succeeds at once has no row.
-- outcome: begun (it has no outcome), redelivered, failed or waiting
CREATE TABLE attempt_log (
    no {identity},
    sender TEXT NOT NULL,
    message_id TEXT NOT NULL,
    noted_at TEXT NOT NULL,
    outcome TEXT NOT NULL,
    code TEXT NOT NULL,
    text TEXT NOT NULL,
    place TEXT NOT NULL
);
CREATE INDEX attempt_log_by_message ON attempt_log (sender, message_id, no);

-- The last message that was received before attempts were recorded.
CREATE TABLE attempt_log_start (
    last_seq BIGINT PRIMARY KEY
);

INSERT INTO attempt_log_start (last_seq) SELECT seq FROM inbox ORDER BY seq DESC LIMIT 1;
