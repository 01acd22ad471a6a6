-- With which key and time the HTTP API sealed the secrets of a request. With both it makes the same boxes again.
CREATE TABLE sealings (
    sender TEXT NOT NULL,
    message_id TEXT NOT NULL,
    key_id TEXT NOT NULL,
    sealed_at TEXT NOT NULL,
    PRIMARY KEY (sender, message_id)
) {clustered};
CREATE INDEX sealings_by_time ON sealings (sealed_at);

-- Finds the stored reports of a key, and the oldest ones, without reading their content.
CREATE INDEX history_copies_by_key ON history_copies (key_id, made_at);

-- Finds the keys that the audit trail has used.
CREATE INDEX audit_keys_begun ON audit (record) WHERE act = 'audit key begins';

-- When a process said that it stops. It is NULL while it runs, and if it was killed.
ALTER TABLE processes ADD COLUMN stopped_at TEXT;
