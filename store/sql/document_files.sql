-- name: put_part
-- An upload that is begun again replaces the parts of the interrupted one.
INSERT INTO document_parts (sha256, part, is_last, key_id, content) VALUES (:sha256, :part, :is_last, :key_id, :content)
ON CONFLICT (sha256, part) DO UPDATE SET is_last = excluded.is_last, key_id = excluded.key_id, content = excluded.content

-- name: part
SELECT sha256, part, is_last, key_id, content FROM document_parts WHERE sha256 = :sha256 AND part = :part

-- name: last_part_key
-- Returns no row unless the file is complete.
SELECT key_id FROM document_parts WHERE sha256 = :sha256 AND is_last = 1

-- name: parts
SELECT no, sha256, part, is_last, key_id, content FROM document_parts WHERE no > :after ORDER BY no LIMIT :limit

-- name: hashes
-- One page of parts, without their content.
SELECT no, sha256, is_last FROM document_parts WHERE no > :after ORDER BY no LIMIT :limit

-- name: key_totals
-- How many parts of one page each key encrypts.
SELECT key_id, count(*) AS number, max(no) AS last_no
FROM (SELECT no, key_id FROM document_parts WHERE no > :after ORDER BY no LIMIT :limit) AS page GROUP BY key_id

-- name: oldest_of_key
SELECT sha256, part, is_last, key_id, content FROM document_parts WHERE key_id = :key_id ORDER BY no LIMIT :limit
