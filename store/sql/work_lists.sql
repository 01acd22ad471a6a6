-- name: alerted
-- A patient's rows on the prescribers' lists of clinical alerts. lists.alerts has the same condition.
SELECT patient_id, rule, raised_on, prescriber, fill FROM clinical_alerts
WHERE patient_id = :patient_id AND (raised_on >= :since OR continued_on >= :since)

-- name: unviewed
SELECT patient_id, rule, raised_on, prescriber, fill FROM clinical_alerts
WHERE patient_id = :patient_id AND viewed_on < noticed_on

-- name: view_alert
UPDATE clinical_alerts SET viewed_on = :today
WHERE patient_id = :patient_id AND rule = :rule AND raised_on = :raised_on AND prescriber || '' = :prescriber AND viewed_on < noticed_on

-- name: was_required
-- Whether a prescriber or a delegate got a required report of a patient since a moment.
SELECT r.seq FROM history_releases AS r CROSS JOIN history_requests AS q
WHERE r.patient_id = :patient_id AND r.released_at || '' >= :since AND :account_id IN (r.account_id, r.on_behalf_of)
    AND q.request_id = r.request_id AND q.is_required = 1 AND q.asked_at || '' >= :since
LIMIT 1
