-- name: insert
-- Rule 62: The reference is kept for ever. Changes 0 rows if the registration has a document with this id.
INSERT INTO registration_documents (registration_id, document_id, document, media_type, size_bytes, sha256, location, state,
    received_at, seq)
VALUES (:registration_id, :document_id, :document, :media_type, :size_bytes, :sha256, :location, 'received', :received_at,
    :seq)
ON CONFLICT DO NOTHING

-- name: judge
-- A later decision of an administrator replaces the earlier one.
UPDATE registration_documents SET state = :state, judged_at = :judged_at, judged_by = :judged_by, lacks = :lacks, reason = :reason
WHERE registration_id = :registration_id AND document_id = :document_id

-- name: judge_again
UPDATE registration_documents SET state = 'received'
WHERE registration_id = :registration_id AND state = 'accepted' AND document <> 'other'

-- name: added_by
UPDATE registration_documents SET added_by = :added_by WHERE registration_id = :registration_id AND document_id = :document_id

-- name: latest
-- Rule 4: Only the last document of each type counts. A replayed one is stored after documents that were received later.
SELECT document, document_id, state, lacks, reason FROM registration_documents
WHERE registration_id = :registration_id AND (document, seq) IN (
    SELECT document, max(seq) FROM registration_documents WHERE registration_id = :registration_id GROUP BY document
)

-- name: listed
-- All documents of a registration, oldest first.
SELECT document_id, document, media_type, size_bytes, sha256, location, state, lacks, reason, received_at, added_by,
    (SELECT count(*) FROM document_parts AS p WHERE p.sha256 = d.sha256 AND p.is_last = 1) AS is_stored
FROM registration_documents AS d WHERE registration_id = :registration_id ORDER BY seq, no
