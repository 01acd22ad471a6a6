-- name: own_tickets
-- Rules 70 to 75: The tickets of a requester, the latest first.
SELECT no AS mark, no, ticket_id, number, category, state, requester_name, requester_email, requester_phone, subject, description, opened_at
FROM tickets WHERE lower(requester_email) = :owner AND no < :after AND CAST(:only AS TEXT) IN ('', number)
ORDER BY no DESC LIMIT :limit

-- name: open_tickets
-- All open tickets, or only the critical and high ones, the oldest first.
SELECT opened_at || ' ' || number AS mark, no, ticket_id, number, category, state, requester_name, requester_email, requester_phone,
    subject, description, opened_at, assignee, escalated_to
FROM tickets WHERE state = 'open' AND opened_at || ' ' || number > :after
    AND (CAST(:state AS TEXT) <> 'urgent' OR category IN ('critical', 'high'))
ORDER BY mark LIMIT :limit

-- name: ended_tickets
-- Resolved or closed tickets, the latest first.
SELECT opened_at || ' ' || number AS mark, no, ticket_id, number, category, state, requester_name, requester_email, requester_phone,
    subject, description, opened_at, assignee, escalated_to
FROM tickets WHERE state = :state AND state <> 'open' AND opened_at || ' ' || number < coalesce(nullif(CAST(:after AS TEXT), ''), '9999')
ORDER BY mark DESC LIMIT :limit

-- name: found_tickets
-- The tickets in any state that have a number or belong to an address, the latest first.
SELECT opened_at || ' ' || number AS mark, no, ticket_id, number, category, state, requester_name, requester_email, requester_phone,
    subject, description, opened_at, assignee, escalated_to
FROM tickets WHERE no IN (
        SELECT no FROM tickets WHERE number = coalesce(nullif(CAST(:only AS TEXT), ''), upper(CAST(:search AS TEXT))) AND number <> ''
        UNION SELECT no FROM tickets WHERE lower(requester_email) = :search AND CAST(:only AS TEXT) = '')
    AND (CAST(:state AS TEXT) IN ('', state) OR (:state = 'urgent' AND state = 'open' AND category IN ('critical', 'high')))
    AND opened_at || ' ' || number < coalesce(nullif(CAST(:after AS TEXT), ''), '9999')
ORDER BY mark DESC LIMIT :limit

-- name: ticket_steps
SELECT act, actor AS "by", target AS "to", category, text, acted_at AS "at" FROM ticket_history WHERE ticket_no = :no ORDER BY revision

-- name: ticket_targets
-- Rule 71: The targets of a ticket that are still running.
SELECT what, due_at FROM ticket_targets WHERE ticket_no = :no AND ended_at IS NULL

-- name: unclosed_cases
-- Rules 25 and 64: Misconduct cases without an outcome, the oldest first.
SELECT reported_at || ' ' || reference AS mark, no, case_id, reference, what, state, account_id, account_email,
    (SELECT first_name || ' ' || last_name FROM accounts WHERE account_id = conduct_cases.account_id) AS account_name,
    reporter_name, reporter_email, text, reported_at, outcome, occasion
FROM conduct_cases WHERE state <> 'closed' AND CAST(:state AS TEXT) IN ('', state) AND reported_at || ' ' || reference > :after
ORDER BY mark LIMIT :limit

-- name: closed_cases
-- Misconduct cases with an outcome, the latest first.
SELECT reported_at || ' ' || reference AS mark, no, case_id, reference, what, state, account_id, account_email,
    (SELECT first_name || ' ' || last_name FROM accounts WHERE account_id = conduct_cases.account_id) AS account_name,
    reporter_name, reporter_email, text, reported_at, outcome, occasion
FROM conduct_cases WHERE state = 'closed' AND reported_at || ' ' || reference < coalesce(nullif(CAST(:after AS TEXT), ''), '9999')
ORDER BY mark DESC LIMIT :limit

-- name: one_case
-- A misconduct case in any state.
SELECT reported_at || ' ' || reference AS mark, no, case_id, reference, what, state, account_id, account_email,
    (SELECT first_name || ' ' || last_name FROM accounts WHERE account_id = conduct_cases.account_id) AS account_name,
    reporter_name, reporter_email, text, reported_at, outcome, occasion
FROM conduct_cases WHERE reference = :only AND reference <> '' AND CAST(:state AS TEXT) IN ('', state)

-- name: case_steps
SELECT act, actor AS "by", agency AS "to", text, acted_at AS "at" FROM conduct_history WHERE case_no = :no ORDER BY revision
