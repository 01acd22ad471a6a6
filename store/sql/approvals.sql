-- name: one
SELECT approved_subject, approved_prescriber, collected_pages FROM history_requests WHERE request_id = :request_id

-- name: set_subject
UPDATE history_requests SET approved_subject = :approved_subject WHERE request_id = :request_id

-- name: set_prescriber
UPDATE history_requests SET approved_prescriber = :approved_prescriber WHERE request_id = :request_id

-- name: set_pages
UPDATE history_requests SET collected_pages = :collected_pages WHERE request_id = :request_id

-- name: set_decision
UPDATE history_requests SET decision_reason = :reason, decided_seq = :seq WHERE request_id = :request_id

-- name: reopened_case
-- The request's case, if it was opened after the approval. An approval from before release 0.8.0 counts from its request.
SELECT c.no FROM history_requests AS r CROSS JOIN cases AS c
WHERE r.request_id = :request_id AND r.collect_until IS NOT NULL AND r.state <> 'denied'
    AND c.account_id = r.requester_id AND c.case_number = r.case_number AND c.closed_on IS NULL
    AND c.seq > coalesce(r.decided_seq, r.seq)

-- name: take_back
-- Only a request that was decided has a last day for its collection.
UPDATE history_requests SET state = 'denied', take_back_reason = :reason, taken_back_at = :taken_back_at
WHERE request_id = :request_id AND collect_until IS NOT NULL AND state <> 'denied'

-- name: ended_count
SELECT (SELECT count(closed_on) FROM cases WHERE account_id = :account_id)
    + (SELECT count(taken_back_at) FROM history_requests WHERE requester_id = :account_id AND decided_at IS NOT NULL) AS ended

-- name: patients_of_page
SELECT patient_id FROM history_releases WHERE request_id = :request_id AND seq = :seq

-- name: decided
-- Rule 114: A page of the requests that an administrator has decided, the latest decision first.
SELECT no, request_id, requester_id, on_behalf_of, audience, state, criteria, other_names, animal, subject, identity_document, from_on, to_on,
    case_number, reason, persons, patient_ids, asked_at, answered_at, decided_by, decided_at, collect_until, seq, is_required,
    decision_reason, take_back_reason, taken_back_at
FROM history_requests WHERE decided_at IS NOT NULL AND (decided_at, no) < (:decided_at, :no)
ORDER BY decided_at DESC, no DESC LIMIT :limit

-- name: decided_of_case
SELECT no, request_id, requester_id, on_behalf_of, audience, state, criteria, other_names, animal, subject, identity_document, from_on, to_on,
    case_number, reason, persons, patient_ids, asked_at, answered_at, decided_by, decided_at, collect_until, seq, is_required,
    decision_reason, take_back_reason, taken_back_at
FROM history_requests WHERE upper(case_number) = upper(:case_number) AND decided_at IS NOT NULL AND (decided_at, no) < (:decided_at, :no)
ORDER BY decided_at DESC, no DESC LIMIT :limit

-- name: decided_of_investigator
SELECT no, request_id, requester_id, on_behalf_of, audience, state, criteria, other_names, animal, subject, identity_document, from_on, to_on,
    case_number, reason, persons, patient_ids, asked_at, answered_at, decided_by, decided_at, collect_until, seq, is_required,
    decision_reason, take_back_reason, taken_back_at
FROM history_requests WHERE requester_id = :account_id AND decided_at IS NOT NULL AND (decided_at, no) < (:decided_at, :no)
ORDER BY decided_at DESC, no DESC LIMIT :limit

-- name: decided_at
SELECT decided_at FROM history_requests WHERE no = :no
