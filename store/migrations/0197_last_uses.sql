-- Rule 22: The last day on which a user signed in, opened the portal from an EHR, or searched for a patient.
CREATE TABLE last_uses (
    account_id TEXT PRIMARY KEY,
    used_on TEXT NOT NULL
) {clustered};

-- Earlier uses are in the searches and the audit trail, which names a sign-in by its email address. These dates are in UTC.
INSERT INTO last_uses (account_id, used_on)
SELECT account_id, substr(max(used_at), 1, 10) FROM (
    SELECT account_id, (SELECT max(asked_at) FROM history_requests WHERE requester_id = a.account_id) AS used_at FROM accounts AS a
    UNION ALL
    SELECT account_id, (SELECT max(asked_at) FROM patient_queries WHERE requester_id = a.account_id) FROM accounts AS a
    UNION ALL
    SELECT account_id, (
        SELECT max(acted_at) FROM audit WHERE record <> '' AND record IN (a.account_id, a.email, a.email_key) AND outcome = 'done'
            AND act IN ('account.login_attempted', 'account.login_succeeded', 'session.code_entered', 'session.launched')
    ) FROM accounts AS a
    UNION ALL
    SELECT reviewer_id, max(reviewed_at) FROM reviews WHERE reviewer_id IN (SELECT account_id FROM accounts) GROUP BY reviewer_id
) AS uses WHERE used_at IS NOT NULL GROUP BY account_id;
