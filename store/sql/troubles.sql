-- name: note
-- A part of the system failed. If it worked in between, the count starts again.
INSERT INTO troubles (part, error, failures, since_at, last_at) VALUES (:part, :error, 1, :at, :at)
ON CONFLICT (part) DO UPDATE SET error = excluded.error, last_at = excluded.last_at, ended_at = NULL,
    failures = CASE WHEN troubles.ended_at IS NULL THEN troubles.failures + 1 ELSE 1 END,
    since_at = CASE WHEN troubles.ended_at IS NULL AND troubles.since_at <= excluded.since_at
        THEN troubles.since_at ELSE excluded.since_at END

-- name: failures
SELECT failures FROM troubles WHERE part = :part AND ended_at IS NULL

-- name: finish
UPDATE troubles SET ended_at = :at WHERE part = :part AND ended_at IS NULL

-- name: renew
UPDATE troubles SET last_at = :at WHERE part = :part AND ended_at IS NULL

-- name: lasting
-- A server reports its exit only once. Its other reports can be late, because they pass through a queue.
SELECT part, error, failures, since_at, last_at FROM troubles
WHERE ended_at IS NULL AND (last_at > :after OR part LIKE :exits OR (part LIKE :relayed AND last_at > :relayed_after))
ORDER BY since_at, part

-- name: open
-- Parts that do not work, oldest first. A failing part reports every few minutes. If it is silent, its machine is gone.
SELECT part, error, failures, since_at, last_at FROM troubles WHERE ended_at IS NULL AND last_at > :after ORDER BY since_at, part

-- name: note_standby_loss
-- The row is stored as ended, because only a trial write can tell whether the standby is still lost.
INSERT INTO troubles (part, error, failures, since_at, last_at, ended_at) VALUES ('standby_lost', '', 1, :at, :at, :at)
ON CONFLICT (part) DO UPDATE SET last_at = excluded.last_at, ended_at = excluded.ended_at

-- name: last_standby_loss
SELECT last_at FROM troubles WHERE part = 'standby_lost'
