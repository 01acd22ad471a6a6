-- Rule 11: Patient alerts and name changes now stay listed until they are done. Those that an earlier daily email has
-- reported were dealt with under the old rule, so they do not come back.
INSERT INTO follow_ups (section, task, newest, done_at, done_by)
SELECT 'alerts-posted', alert_id, '', posted_at, 'upgrade' FROM patient_alerts
WHERE state = 'posted' AND posted_at < (SELECT max(for_date) FROM sweep_runs WHERE sweep = 'administrators_digest')
ON CONFLICT (section, task) DO NOTHING;

INSERT INTO follow_ups (section, task, newest, done_at, done_by)
SELECT 'unconfirmed-names', account_id, max(changed_at), max(changed_at), 'upgrade' FROM account_history
WHERE actor = 'user' AND what = 'profile' AND (reason LIKE '%first_name%' OR reason LIKE '%last_name%')
    AND changed_at < (SELECT max(for_date) FROM sweep_runs WHERE sweep = 'administrators_digest')
GROUP BY account_id;
