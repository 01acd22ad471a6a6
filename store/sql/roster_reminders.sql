-- name: page
SELECT supervisor_id, reminders, last_on, is_listed, is_task, searches FROM roster_reminders
WHERE supervisor_id > :after_id ORDER BY supervisor_id LIMIT :limit

-- name: count_rosters
SELECT count(DISTINCT supervisor_id) AS number FROM delegate_links WHERE state = 'approved'

-- name: count_reminder
-- Changes 0 rows if this reminder or a later one was counted already.
INSERT INTO roster_reminders (supervisor_id, reminders, last_on) VALUES (:supervisor_id, 1, :last_on)
ON CONFLICT (supervisor_id) DO UPDATE SET reminders = roster_reminders.reminders + 1, last_on = excluded.last_on
WHERE roster_reminders.last_on < excluded.last_on

-- name: count_searches
-- The searches that delegates made for a supervisor since a moment.
SELECT (SELECT count(*) FROM history_requests WHERE on_behalf_of = :supervisor_id AND on_behalf_of <> '' AND asked_at >= :since)
    + (SELECT count(DISTINCT seq) FROM patient_queries WHERE on_behalf_of = :supervisor_id AND asked_at >= :since) AS number

-- name: list
UPDATE roster_reminders SET is_listed = 1, is_task = :is_task, searches = :searches WHERE supervisor_id = :supervisor_id

-- name: delete
DELETE FROM roster_reminders WHERE supervisor_id = :supervisor_id

-- name: count_tasks
-- A task ends at once if the supervisor's account is not active any more, or if an administrator marks it as done.
SELECT count(*) AS number FROM roster_reminders AS r
WHERE is_listed = 1 AND is_task = 1
    AND (SELECT state FROM accounts WHERE account_id = r.supervisor_id) = 'active'
    AND NOT EXISTS (SELECT 1 FROM follow_ups WHERE section = :section AND task = r.supervisor_id AND done_at > :done_since)

-- name: tasks
SELECT supervisor_id, reminders, last_on, is_listed, is_task, searches FROM roster_reminders AS r
WHERE is_listed = 1 AND is_task = 1
    AND (SELECT state FROM accounts WHERE account_id = r.supervisor_id) = 'active'
    AND NOT EXISTS (SELECT 1 FROM follow_ups WHERE section = :section AND task = r.supervisor_id AND done_at > :done_since)
ORDER BY searches DESC, supervisor_id LIMIT :limit OFFSET :skipped

-- name: others
-- The listed supervisors who are not an open task.
SELECT supervisor_id, reminders, last_on, is_listed, is_task, searches FROM roster_reminders AS r
WHERE is_listed = 1
    AND (SELECT state FROM accounts WHERE account_id = r.supervisor_id) = 'active'
    AND (is_task = 0 OR EXISTS (SELECT 1 FROM follow_ups WHERE section = :section AND task = r.supervisor_id AND done_at > :done_since))
ORDER BY searches DESC, supervisor_id
