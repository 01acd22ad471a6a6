-- name: kinds
-- One row for each kind of background work that is due, or in progress and may be abandoned.
SELECT 'outbox' AS kind
WHERE EXISTS (SELECT 1 FROM outbox WHERE state = 'due' AND channel IN ('mail', 'event', 'answer') AND due_at <= :now)
    OR EXISTS (SELECT 1 FROM outbox WHERE state IN ('claimed', 'handed_over'))
    OR EXISTS (SELECT 1 FROM outbox WHERE state IN ('refused', 'unknown', 'held') AND state = 'unknown')
    OR EXISTS (SELECT 1 FROM outbox WHERE {awaits_recheck} AND settled_at <= :first_at
        AND settled_at <= CASE attempts WHEN 1 THEN :first_at WHEN 2 THEN :second_at ELSE :third_at END)
UNION ALL SELECT 'deferred' WHERE (SELECT min(due_at) FROM deferred) <= :now
UNION ALL SELECT 'backlog' WHERE (SELECT min(received_at) FROM backlog) IS NOT NULL
UNION ALL SELECT 'projection' FROM projections
WHERE name = 'treatments' AND (
    (SELECT seq FROM inbox WHERE seq > passed_seq ORDER BY seq LIMIT 1) IS NOT NULL OR rebuild_to IS NOT NULL
    OR (leased_by <> :machine AND leased_until > :recently)
    OR (SELECT min(patient_key) FROM stale_patients) IS NOT NULL
    OR EXISTS (SELECT 1 FROM projection_late AS l
        WHERE (SELECT i.state FROM inbox AS i WHERE i.seq = l.seq) NOT IN ('waiting', 'dead')))
UNION ALL SELECT 'journal' FROM journal_head
WHERE note_no <> :seen_note_no OR EXISTS (SELECT 1 FROM journal_notes WHERE no > :confirmed)
    OR (SELECT no FROM journal_changes WHERE no > :taken_to ORDER BY no LIMIT 1) IS NOT NULL
