-- name: record
-- A page that was opened earlier does not bring back what somebody has done since. An earlier event still renews the
-- time, because a task can lose its latest event, such as a dead letter that was replayed.
INSERT INTO follow_ups (section, task, newest, done_at, done_by) VALUES (:section, :task, :newest, :done_at, :done_by)
ON CONFLICT (section, task) DO UPDATE SET done_at = excluded.done_at, done_by = excluded.done_by,
    newest = CASE WHEN follow_ups.newest <= excluded.newest THEN excluded.newest ELSE follow_ups.newest END

-- name: done
SELECT task, newest FROM follow_ups WHERE section = :section AND done_at > :since
