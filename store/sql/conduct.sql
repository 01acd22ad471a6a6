-- name: insert
-- Returns no row if there is already a case with this id or this occasion.
INSERT INTO conduct_cases (case_id, reference, what, state, account_id, reporter_name, reporter_email, occasion, text, reported_at,
    revision, seq)
VALUES (:case_id, '', :what, 'open', :account_id, :reporter_name, :reporter_email, :occasion, :text, :reported_at, 0, :seq)
ON CONFLICT DO NOTHING
RETURNING no

-- name: refer_to
-- The reference contains the row's number, so it is unique.
UPDATE conduct_cases SET reference = :reference WHERE no = :no

-- name: one
SELECT no, case_id, reference, what, state, revision, reported_at FROM conduct_cases WHERE case_id = :case_id

-- name: account
SELECT account_id, account_email FROM conduct_cases WHERE case_id = :case_id

-- name: move
-- The next step of a case. Changes 0 rows if another step was stored first. The first outcome stays.
UPDATE conduct_cases SET state = :state, outcome = coalesce(outcome, :outcome), closed_at = coalesce(closed_at, :closed_at),
    revision = revision + 1
WHERE no = :no AND revision = :revision

-- name: record
-- One step. It is kept for ever (rules 25 and 64).
INSERT INTO conduct_history (case_no, revision, act, actor, state, agency, agency_email, text, acted_at, seq)
VALUES (:case_no, :revision, :act, :actor, :state, :agency, :agency_email, :text, :acted_at, :seq)

-- name: unclosed
-- Cases without an outcome, oldest first, page by page.
SELECT no, case_id, reference, what, state, revision, reported_at FROM conduct_cases
WHERE state <> 'closed' AND (reported_at > :after_at OR (reported_at = :after_at AND no > :after_no))
ORDER BY reported_at, no LIMIT :limit

-- name: closed_between
SELECT reference, outcome FROM conduct_cases WHERE closed_at >= :since AND closed_at < :until ORDER BY closed_at

-- name: account_by_reference
SELECT account_id, account_email FROM conduct_cases WHERE reference = :reference AND reference <> ''

-- name: name_person
UPDATE conduct_cases SET account_email = :account_email WHERE no = :no
