-- name: open
-- Rule 117: The open reports of two persons, or the open proposals to merge, the most likely first. The first page follows no proposal.
SELECT no AS mark, no, other_id, evidence, state, found_at, decided_at, decided_by FROM patient_proposals
WHERE state = 'open' AND CASE WHEN other_id = '' THEN 1 ELSE 0 END = :is_mix
    AND (bits, no) < (coalesce((SELECT bits FROM patient_proposals WHERE no = :after), :after), :after)
ORDER BY bits DESC, no DESC LIMIT :limit

-- name: decided
-- The latest decisions first.
SELECT no AS mark, no, other_id, evidence, state, found_at, decided_at, decided_by FROM patient_proposals
WHERE state <> 'open' AND (decided_at, no) < (coalesce((SELECT decided_at FROM patient_proposals WHERE no = :after), '9999'), :after)
ORDER BY decided_at DESC, no DESC LIMIT :limit
