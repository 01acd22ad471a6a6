-- name: add
-- The handler of a list runs again for a duplicate.
INSERT INTO query_origins (seq, sender, operator, operator_id, account_id, asked_at)
VALUES (:seq, :sender, :operator, :operator_id, :account_id, :asked_at) ON CONFLICT DO NOTHING

-- name: of_messages sqlite
SELECT m.seq, coalesce((SELECT sender FROM query_origins WHERE seq = m.seq), (SELECT sender FROM inbox WHERE seq = m.seq),
        (SELECT sender FROM origins WHERE seq = m.seq), '') AS sender,
    coalesce((SELECT operator FROM query_origins WHERE seq = m.seq), '') AS operator
FROM (SELECT CAST(value AS bigint) AS seq FROM json_each(:seqs)) AS m

-- name: of_messages postgres
SELECT m.seq, coalesce((SELECT sender FROM query_origins WHERE seq = m.seq), (SELECT sender FROM inbox WHERE seq = m.seq),
        (SELECT sender FROM origins WHERE seq = m.seq), '') AS sender,
    coalesce((SELECT operator FROM query_origins WHERE seq = m.seq), '') AS operator
FROM (SELECT CAST(value AS bigint) AS seq FROM jsonb_array_elements_text(CAST(:seqs AS jsonb))) AS m

-- name: of_requests sqlite
SELECT value AS request_id,
    (SELECT operator FROM query_origins WHERE seq = (SELECT seq FROM history_requests WHERE request_id = value)) AS operator
FROM json_each(:request_ids)

-- name: of_requests postgres
SELECT value AS request_id,
    (SELECT operator FROM query_origins WHERE seq = (SELECT seq FROM history_requests WHERE request_id = value)) AS operator
FROM jsonb_array_elements_text(CAST(:request_ids AS jsonb))

-- name: by_operator
-- An operator's queries, newest first. searches.sql explains the period.
SELECT seq, account_id, asked_at FROM query_origins
WHERE operator_id = :operator_id AND operator_id <> '' AND asked_at >= :from_at AND (asked_at, seq) < (:to_at, :before_seq)
ORDER BY asked_at DESC, seq DESC LIMIT (SELECT CAST(:most AS bigint))
