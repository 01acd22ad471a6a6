-- name: add
-- The handler of a list runs again for a duplicate.
INSERT INTO query_origins (seq, sender, operator, operator_id, account_id, asked_at)
VALUES (:seq, :sender, :operator, :operator_id, :account_id, :asked_at) ON CONFLICT DO NOTHING

-- name: of_messages
SELECT m.seq, coalesce((SELECT sender FROM query_origins WHERE seq = m.seq), (SELECT sender FROM inbox WHERE seq = m.seq),
        (SELECT sender FROM origins WHERE seq = m.seq), '') AS sender,
    coalesce((SELECT operator FROM query_origins WHERE seq = m.seq), '') AS operator
FROM (SELECT CAST(value AS bigint) AS seq FROM {texts :seqs}) AS m

-- name: of_requests
SELECT value AS request_id,
    (SELECT operator FROM query_origins WHERE seq = (SELECT seq FROM history_requests WHERE request_id = value)) AS operator
FROM {texts :request_ids}

-- name: by_operator
-- An operator's queries, newest first. searches.sql explains the period.
SELECT seq, account_id, asked_at FROM query_origins
WHERE operator_id = :operator_id AND operator_id <> '' AND asked_at >= :from_at AND (asked_at, seq) < (:to_at, :before_seq)
ORDER BY asked_at DESC, seq DESC LIMIT (SELECT CAST(:limit AS bigint))
