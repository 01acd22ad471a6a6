-- Rule 23: The reminders that a supervisor has had since their list of delegates became due. last_on is the day for which the
-- latest was scheduled. The other columns are set once the supervisor has ignored the last reminder.
CREATE TABLE roster_reminders (
    supervisor_id TEXT PRIMARY KEY,
    reminders BIGINT NOT NULL,
    last_on TEXT NOT NULL,
    is_listed BIGINT NOT NULL DEFAULT 0,
    is_task BIGINT NOT NULL DEFAULT 0,
    searches BIGINT NOT NULL DEFAULT 0
);
CREATE INDEX roster_reminders_listed ON roster_reminders (is_task, searches DESC, supervisor_id) WHERE is_listed = 1;

-- Earlier reminders count. Their key is the email's name, the supervisor and the day, with colons between them.
INSERT INTO roster_reminders (supervisor_id, reminders, last_on)
SELECT sent.supervisor_id, count(*), max(sent.day) FROM (
    SELECT substr(key, 21, length(key) - 31) AS supervisor_id, substr(key, length(key) - 9) AS day
    FROM outbox WHERE name = 'delegate.roster_due' AND key LIKE 'delegate.roster_due:%:____-__-__'
) AS sent LEFT JOIN roster_confirmations AS confirmed ON confirmed.supervisor_id = sent.supervisor_id
WHERE sent.day > coalesce(substr(confirmed.confirmed_at, 1, 10), '')
GROUP BY sent.supervisor_id;
