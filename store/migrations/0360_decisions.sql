-- What a message has decided while an earlier one was unfinished. store/messaging/decisions.py describes the columns.
CREATE TABLE decisions (
    topic TEXT NOT NULL,
    record TEXT NOT NULL,
    item TEXT NOT NULL,
    seq BIGINT NOT NULL,
    severity BIGINT NOT NULL,
    kind TEXT NOT NULL,
    message_id TEXT NOT NULL,
    PRIMARY KEY (topic, record, item, seq)
);

-- Earlier releases may have left deferred messages and dead letters. The decisions that followed those are in the audit trail,
-- which has no values. So an item is empty unless another table shows it, and a suspension counts as indefinite.
INSERT INTO decisions (topic, record, item, seq, severity, kind, message_id)
WITH topics (act, topic, severity) AS (VALUES
    ('account.reinstated', 'account state', 0),
    ('account.suspended', 'account state', 3652059),
    ('account.deactivated', 'account state', 3652060),
    ('account.revoked', 'account state', 3652061),
    ('account.password_set', 'password', 0),
    ('account.factor_added', 'MFA', 0),
    ('account.factor_removed', 'MFA', 0),
    ('account.profile_changed', 'profile', 0),
    ('account.corrected', 'profile', 0),
    ('account.email_change_requested', 'new address', 0),
    ('account.email_change_started', 'new address', 0),
    ('account.role_requested', 'new role', 0),
    ('registration.information_supplied', 'form', 0),
    ('approval.document_judged', 'verdict', 0),
    ('approval.administrator_decided', 'approval', 1),
    ('ticket.resolved', 'ticket state', 0),
    ('ticket.closed', 'ticket state', 0),
    ('ticket.reopened', 'ticket state', 0),
    ('ticket.recategorised', 'ticket category', 0),
    ('ticket.assigned', 'ticket assignee', 0),
    ('ticket.escalated', 'ticket escalation', 0),
    ('dispenser.sender_contact_set', 'sender contact', 0),
    ('patient.told_apart', 'namesakes', 0),
    ('patient.rejoined', 'namesakes', 0)
), dispenser_topics (act, topic) AS (VALUES
    ('dispenser.registered', 'dispenser details'),
    ('dispenser.registered', 'closing'),
    ('dispenser.registered', 'submitter'),
    ('dispenser.changed', 'dispenser details'),
    ('dispenser.changed', 'closing'),
    ('dispenser.closed', 'closing'),
    ('dispenser.sender_decided', 'submitter'),
    ('dispenser.exemption_declared', 'exemption start'),
    ('dispenser.exemption_ended', 'exemption end')
), number_topics (field, topic, item) AS (VALUES
    ('csp_number', 'profile', 'csp_number'),
    ('csp_number', 'approved number', 'csp'),
    ('dea_number', 'profile', 'dea_number'),
    ('dea_number', 'approved number', 'dea'),
    ('license_number', 'profile', 'license_number'),
    ('license_number', 'approved number', 'license')
), later AS (
    SELECT a.act, a.record, a.acted_at, a.message_id, coalesce(i.seq, o.seq) AS seq
    FROM audit AS a
        LEFT JOIN inbox AS i ON i.sender = a.actor AND i.message_id = a.message_id
        LEFT JOIN origins AS o ON i.seq IS NULL AND o.message_id = a.message_id AND o.sender = a.actor
    WHERE a.acted_at >= (
            SELECT min(received_at) FROM inbox
            WHERE seq IN (SELECT seq FROM deferred UNION ALL SELECT seq FROM dead_letters WHERE state = 'open'))
        AND (a.act IN (SELECT act FROM topics UNION ALL SELECT act FROM dispenser_topics) OR a.act IN (
            'account.change_decided', 'account.password_reset', 'approval.supervisor_decided', 'credential.changed',
            'delegate.decided', 'delegate.linked', 'delegate.unlinked', 'patient.merge_declined', 'patient.merge_undone',
            'patient.split', 'review.case_closed', 'review.case_opened'))
        AND (a.outcome = 'done' OR (a.outcome = 'refused not_possible'
            AND a.act IN ('account.deactivated', 'account.revoked', 'account.suspended')))
), approved AS (
    SELECT r.account_id, r.what, r.form, l.seq, l.act, l.message_id
    FROM later AS l JOIN change_requests AS r ON r.account_id = l.record AND r.ended_at = l.acted_at
    WHERE l.act = 'account.change_decided' AND r.state = 'approved'
), decided (topic, record, item, seq, severity, kind, message_id) AS (
    SELECT t.topic, l.record, '', l.seq, t.severity, l.act, l.message_id FROM later AS l JOIN topics AS t ON t.act = l.act
    UNION ALL
    SELECT t.topic, n.dispenser, '', l.seq, 0, l.act, l.message_id
    FROM later AS l JOIN dispenser_topics AS t ON t.act = l.act JOIN dispenser_numbers AS n ON n.number = l.record
    UNION ALL
    -- The audit trail names only the reset link, which is deleted after a week. The email about the new password is kept.
    SELECT 'password', a.account_id, '', l.seq, 0, l.act, l.message_id
    FROM later AS l JOIN outbox AS o ON o.seq = l.seq JOIN accounts AS a ON a.email_key = lower(o.destination)
    WHERE l.act = 'account.password_reset' AND o.name = 'account.password_changed'
    UNION ALL
    SELECT 'profile', h.account_id, replace(h.ground, 'credential:', '') || '_number', l.seq, 0, l.act, l.message_id
    FROM later AS l JOIN account_history AS h ON h.account_id = l.record AND h.changed_at = l.acted_at
    WHERE l.act = 'credential.changed' AND h.what = 'number'
    UNION ALL
    SELECT 'new address', account_id, '', seq, 0, act, message_id FROM approved WHERE what = 'address'
    UNION ALL
    -- A correction's form has only the new values.
    SELECT t.topic, a.account_id, t.item, a.seq, 0, a.act, a.message_id
    FROM approved AS a JOIN number_topics AS t ON a.what = 'numbers' AND a.form LIKE '%"' || t.field || '":%'
    UNION ALL
    SELECT 'delegate', k.delegate_id, k.supervisor_id, l.seq, CASE WHEN k.state IN ('refused', 'ended') THEN 1 ELSE 0 END,
        l.act, l.message_id
    FROM later AS l JOIN delegate_links AS k ON coalesce(k.decided_at, k.asked_at) = l.acted_at
    WHERE l.act LIKE 'delegate.%' OR l.act = 'approval.supervisor_decided'
    UNION ALL
    SELECT 'case', c.account_id, c.case_number, l.seq, CASE WHEN l.act = 'review.case_closed' THEN 1 ELSE 0 END,
        l.act, l.message_id
    FROM later AS l JOIN cases AS c ON c.account_id = l.record
    WHERE (l.act = 'review.case_opened' AND c.seq = l.seq) OR (l.act = 'review.case_closed' AND c.closed_on IS NOT NULL)
    UNION ALL
    SELECT 'same patient', CASE WHEN p.patient_id < p.other_id THEN p.patient_id ELSE p.other_id END,
        CASE WHEN p.patient_id < p.other_id THEN p.other_id ELSE p.patient_id END, l.seq, 0, l.act, l.message_id
    FROM later AS l JOIN patient_proposals AS p ON p.decided_at = l.acted_at
    WHERE l.act IN ('patient.merge_declined', 'patient.merge_undone', 'patient.split') AND p.other_id <> ''
)
SELECT topic, record, item, seq, severity, kind, message_id FROM decided WHERE seq IS NOT NULL
ON CONFLICT DO NOTHING;
