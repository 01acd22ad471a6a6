-- name: reports
-- How many stored reports of one page each key encrypts. An erased report has no key.
SELECT key_id, count(*) AS number, max(no) AS last_no
FROM (SELECT no, key_id FROM history_copies WHERE no > :after ORDER BY no LIMIT :limit) AS page GROUP BY key_id

-- name: oldest_reports
SELECT request_id, made_at, key_id, content, sha256 FROM history_copies WHERE key_id = :key_id ORDER BY made_at LIMIT :limit

-- name: every_report
SELECT no, request_id, made_at, key_id, content, sha256 FROM history_copies WHERE no > :after ORDER BY no LIMIT :limit

-- name: dead_letters
-- The open dead letters without their bodies, page by page.
SELECT no, kind, properties FROM dead_letters WHERE state = 'open' AND no > :after ORDER BY no LIMIT :limit

-- name: dead_letters_body
SELECT body FROM dead_letters WHERE no = :no

-- name: waiting_messages
SELECT seq AS no, kind, properties FROM deferred WHERE seq > :after ORDER BY seq LIMIT :limit

-- name: waiting_messages_body
SELECT body FROM deferred WHERE seq = :no

-- name: links
-- The facts of emails that have a link and may still be sent. Each part has its own index.
SELECT facts FROM outbox WHERE state = 'due' AND channel = 'mail' AND facts LIKE '%"sealed"%'
UNION ALL
SELECT facts FROM outbox WHERE state IN ('claimed', 'handed_over') AND channel = 'mail' AND facts LIKE '%"sealed"%'
UNION ALL
SELECT facts FROM outbox WHERE state IN ('refused', 'unknown', 'held') AND channel = 'mail' AND facts LIKE '%"sealed"%'

-- name: audit
-- Where the keys of the audit trail begin, as 'audit key ID'. A chain that does not begin with such a row has the key without an id.
SELECT no, chain, place, record FROM audit WHERE act = 'audit key begins' AND outcome = 'done'
UNION ALL
SELECT no, chain, place, 'audit key ' FROM audit
WHERE chain IN (SELECT chain FROM audit_heads) AND place = 1 AND (act <> 'audit key begins' OR outcome <> 'done')

-- name: next_of_reports
-- One step through the index for each key, however many reports it has.
SELECT key_id FROM history_copies WHERE key_id > :after ORDER BY key_id LIMIT 1

-- name: next_of_factors
SELECT key_id FROM second_factors WHERE key_id > :after ORDER BY key_id LIMIT 1

-- name: next_of_documents
SELECT key_id FROM document_parts WHERE key_id > :after ORDER BY key_id LIMIT 1
