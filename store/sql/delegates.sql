-- name: ask
-- Stores a request for a link. A refused or ended link can be requested again. An open or approved one stays.
INSERT INTO delegate_links (delegate_id, supervisor_id, state, asked_at)
VALUES (:delegate_id, :supervisor_id, 'asked', :asked_at)
ON CONFLICT (delegate_id, supervisor_id) DO UPDATE
SET state = 'asked', asked_at = excluded.asked_at, decided_at = NULL, reason = NULL,
    request_count = delegate_links.request_count + 1
WHERE delegate_links.state IN ('refused', 'ended')

-- name: ask_again
UPDATE delegate_links SET state = 'asked', asked_at = :asked_at, decided_at = NULL, reason = NULL
WHERE delegate_id = :delegate_id AND state || '' = 'approved'

-- name: past_requests
SELECT request_count FROM delegate_links
WHERE delegate_id = :delegate_id AND supervisor_id = :supervisor_id AND state || '' IN ('refused', 'ended')

-- name: request
SELECT delegate_id, supervisor_id, asked_at FROM delegate_links
WHERE delegate_id = :delegate_id AND supervisor_id = :supervisor_id AND state || '' = 'asked'

-- name: requests
-- Rule 23: The requests that no supervisor has decided, oldest first, page by page.
SELECT no, delegate_id, supervisor_id, asked_at FROM delegate_links
WHERE state = 'asked' AND no > :after_no ORDER BY no LIMIT :limit

-- name: end_request
-- Changes 0 rows if the request was decided or repeated since it was read.
UPDATE delegate_links SET state = 'ended', decided_at = :ended_at, reason = :reason
WHERE delegate_id = :delegate_id AND supervisor_id = :supervisor_id AND state || '' = 'asked' AND asked_at = :asked_at

-- name: decide
-- Only the first decision about a request counts.
UPDATE delegate_links SET state = :state, decided_at = :decided_at, reason = :reason
WHERE delegate_id = :delegate_id AND supervisor_id = :supervisor_id AND state = 'asked'

-- name: may_act
-- Rules 7 and 23: The link is approved and both accounts are active.
SELECT decided_at FROM delegate_links
JOIN accounts AS delegates ON delegates.account_id = delegate_links.delegate_id AND delegates.state = 'active'
JOIN accounts AS supervisors ON supervisors.account_id = delegate_links.supervisor_id AND supervisors.state = 'active'
WHERE delegate_id = :delegate_id AND supervisor_id = :supervisor_id AND delegate_links.state = 'approved'

-- name: links
-- Rule 7: The supervisors whom a delegate named, and the states of their accounts.
SELECT supervisor_id, delegate_links.state, accounts.state AS account_state, email, first_name, last_name, role
FROM delegate_links JOIN accounts ON account_id = supervisor_id
WHERE delegate_id = :delegate_id ORDER BY delegate_links.no

-- name: end
-- Rule 23: A link ends at once.
UPDATE delegate_links SET state = 'ended', decided_at = :ended_at, reason = :reason
WHERE delegate_id = :delegate_id AND supervisor_id = :supervisor_id AND state IN ('asked', 'approved')

-- name: end_all
-- The registration was not approved, so its links end.
UPDATE delegate_links SET state = 'ended', decided_at = :ended_at
WHERE delegate_id = :delegate_id AND state IN ('asked', 'approved')

-- name: of_account
-- Rule 23: The links that the list ``delegates`` shows to an account. The other side may be an applicant or a closed account.
SELECT l.state, l.delegate_id, coalesce(d.email, r.email) AS delegate_email, coalesce(d.state, 'applicant') AS delegate_state,
    l.supervisor_id, s.email AS supervisor_email
FROM delegate_links AS l JOIN accounts AS s ON s.account_id = l.supervisor_id
    JOIN registrations AS r ON r.registration_id = l.delegate_id LEFT JOIN accounts AS d ON d.account_id = l.delegate_id
WHERE (l.delegate_id = :account_id OR l.supervisor_id = :account_id) AND l.state IN ('asked', 'approved') ORDER BY l.no

-- name: roster_since
-- Rule 23: When a supervisor last confirmed the list, or approved its oldest delegate if that was later. NULL if the list is
-- empty. Closed accounts do not count as delegates.
SELECT min(CASE WHEN confirmed_at > decided_at THEN confirmed_at ELSE decided_at END) AS since
FROM delegate_links LEFT JOIN roster_confirmations ON roster_confirmations.supervisor_id = delegate_links.supervisor_id
WHERE delegate_links.supervisor_id = :supervisor_id AND state = 'approved'
    AND NOT EXISTS (SELECT 1 FROM accounts AS d WHERE d.account_id = delegate_id AND (d.state IN ('revoked', 'deactivated')) IS TRUE)

-- name: confirm
INSERT INTO roster_confirmations (supervisor_id, confirmed_at) VALUES (:supervisor_id, :confirmed_at)
ON CONFLICT (supervisor_id) DO UPDATE SET confirmed_at = excluded.confirmed_at

-- name: rosters_unconfirmed
-- Rule 23: Active supervisors who have not confirmed their list of delegates since a moment, page by page. The time is
-- that of roster_since.
-- IS TRUE keeps SQLite from starting at the index by state, which would read all accounts for each page.
SELECT supervisors.account_id, supervisors.email, supervisors.first_name, supervisors.last_name, count(*) AS delegates,
    min(CASE WHEN confirmed_at > delegate_links.decided_at THEN confirmed_at ELSE delegate_links.decided_at END) AS since
FROM delegate_links
JOIN accounts AS supervisors ON supervisors.account_id = delegate_links.supervisor_id AND (supervisors.state = 'active') IS TRUE
LEFT JOIN roster_confirmations ON roster_confirmations.supervisor_id = delegate_links.supervisor_id
WHERE delegate_links.state = 'approved' AND supervisors.account_id > :after_id
    AND NOT EXISTS (SELECT 1 FROM accounts AS d WHERE d.account_id = delegate_id AND (d.state IN ('revoked', 'deactivated')) IS TRUE)
GROUP BY supervisors.account_id, supervisors.email, supervisors.first_name, supervisors.last_name, confirmed_at
HAVING min(CASE WHEN confirmed_at > delegate_links.decided_at THEN confirmed_at ELSE delegate_links.decided_at END) < :before
ORDER BY supervisors.account_id LIMIT :limit
