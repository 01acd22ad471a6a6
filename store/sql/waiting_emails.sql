-- name: find
SELECT no, facts FROM outbox
WHERE channel = 'mail' AND state = 'due' AND name = :name AND due_at > :now AND attempts = 0
    AND lower(destination) || '' = lower(:destination) AND key LIKE :key
LIMIT 1

-- name: update
UPDATE outbox SET facts = :facts, due_at = :due_at WHERE no = :no AND state || '' = 'due' AND attempts = 0 AND facts = :old_facts
