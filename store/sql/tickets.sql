-- name: insert
-- Returns no row if the ticket exists already.
INSERT INTO tickets (ticket_id, number, category, state, requester_name, requester_email, requester_phone, subject,
    description, opened_at, seq)
VALUES (:ticket_id, '', :category, 'open', :requester_name, :requester_email, :requester_phone, :subject, :description, :opened_at, :seq)
ON CONFLICT (ticket_id) DO NOTHING
RETURNING no

-- name: number
-- Rule 70: The number contains the row's number, so it is unique.
UPDATE tickets SET number = :number WHERE no = :no

-- name: one
SELECT no, ticket_id, number, category, state, requester_email, requester_name, requester_phone, revision, period, answered_at,
    ended_at, assignee, escalated_to
FROM tickets WHERE ticket_id = :ticket_id

-- name: awaiting sqlite
-- The steps of all open tickets, which show whether a ticket awaits a response.
SELECT t.number, t.category, h.revision, h.act, h.acted_at
FROM tickets t CROSS JOIN ticket_history h ON h.ticket_no = t.no
WHERE t.state = 'open'

-- name: awaiting postgres
-- With an ordinary join, or without the ORDER BY, PostgreSQL would read the steps of all tickets.
SELECT t.number, t.category, h.revision, h.act, h.acted_at FROM tickets t CROSS JOIN LATERAL (
    SELECT revision, act, acted_at FROM ticket_history WHERE ticket_no = t.no ORDER BY revision) AS h
WHERE t.state = 'open'

-- name: change_requester
UPDATE tickets SET requester_email = :new_email
WHERE lower(requester_email) = :email_key AND (state = 'open' OR ended_at >= :ended_since)

-- name: move
-- The next step of a ticket. Changes 0 rows if another step was stored first.
UPDATE tickets SET category = :category, state = :state, period = :period, answered_at = :answered_at, ended_at = :ended_at,
    assignee = :assignee, escalated_to = :escalated_to, revision = revision + 1
WHERE no = :no AND revision = :revision

-- name: record
-- One step. It is kept for ever (rules 73 and 75).
INSERT INTO ticket_history (ticket_no, revision, act, actor, state, category, target, text, acted_at, seq)
VALUES (:ticket_no, :revision, :act, :actor, :state, :category, :target, :text, :acted_at, :seq)

-- name: steps
SELECT act, actor, acted_at AS at, seq, text, target FROM ticket_history WHERE ticket_no = :ticket_no ORDER BY revision

-- name: subject
SELECT subject FROM tickets WHERE number = :number AND number <> ''
