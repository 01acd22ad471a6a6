-- name: insert
-- Rule 109: Each request is stored once. Changes 0 rows if its id was used before.
INSERT INTO history_requests (request_id, requester_id, on_behalf_of, audience, state, criteria, animal, subject, identity_document,
    from_on, to_on, case_number, reason, persons, patient_ids, asked_at, seq)
VALUES (:request_id, :requester_id, :on_behalf_of, :audience, :state, :criteria, :animal, :subject, :identity_document,
    :from_on, :to_on, :case_number, :reason, :persons, :patient_ids, :asked_at, :seq)
ON CONFLICT DO NOTHING

-- name: set_other_names
UPDATE history_requests SET other_names = :other_names WHERE request_id = :request_id

-- name: set_date_of_death
UPDATE history_requests SET died_on = :died_on WHERE request_id = :request_id

-- name: date_of_death
SELECT died_on FROM history_requests WHERE request_id = :request_id AND died_on IS NOT NULL

-- name: mark_required
UPDATE history_requests SET is_required = 1 WHERE request_id = :request_id

-- name: lock_id sqlite
-- SQLite has one writer, so it needs no lock.
SELECT CAST(:request_id AS TEXT) AS request_id

-- name: lock_id postgres
SELECT 1 AS is_locked FROM pg_advisory_xact_lock(hashtextextended(current_schema() || '.request.' || CAST(:request_id AS TEXT), 0))

-- name: one
-- Rule 97: Two messages about one request take effect one after the other. SQLite has one writer, so it needs no lock.
SELECT no, request_id, requester_id, on_behalf_of, audience, state, criteria, other_names, animal, subject, identity_document, from_on, to_on,
    case_number, reason, persons, patient_ids, asked_at, answered_at, decided_by, decided_at, collect_until, seq, is_required,
    decision_reason, take_back_reason, taken_back_at
FROM history_requests WHERE request_id = :request_id {for_update}

-- name: settle
-- The request has an outcome, or another one.
UPDATE history_requests SET state = :state, persons = coalesce(nullif(CAST(:persons AS TEXT), ''), persons),
    patient_ids = :patient_ids, answered_at = :answered_at
WHERE request_id = :request_id

-- name: searches_since
-- How often a user has searched since a moment. Required reports do not count.
SELECT count(*) AS number FROM history_requests WHERE requester_id = :requester_id AND asked_at >= :since AND is_required = 0

-- name: search_times
-- The times of those searches.
SELECT asked_at FROM history_requests WHERE requester_id = :requester_id AND asked_at >= :since AND is_required = 0
ORDER BY asked_at

-- name: keep_copy
INSERT INTO history_copies (request_id, seq, made_at, key_id, content, sha256)
VALUES (:request_id, :seq, :made_at, :key_id, :content, :sha256)

-- name: copies
SELECT no, request_id, seq, made_at, key_id, content, sha256 FROM history_copies WHERE request_id = :request_id ORDER BY no

-- name: copy_of_message
SELECT no, request_id, seq, made_at, key_id, content, sha256 FROM history_copies WHERE seq = :seq

-- name: decide
-- Rule 97: An administrator approves or denies a request, and fixes its period and the last day to collect the report.
UPDATE history_requests SET state = :state, decided_by = :decided_by, decided_at = :decided_at, from_on = :from_on, to_on = :to_on,
    collect_until = :collect_until, reason = :reason
WHERE request_id = :request_id AND state = 'received'

-- name: waiting
-- The requests that wait for an administrator.
SELECT no, request_id, requester_id, on_behalf_of, audience, state, criteria, other_names, animal, subject, identity_document, from_on, to_on,
    case_number, reason, persons, patient_ids, asked_at, answered_at, decided_by, decided_at, collect_until, seq, is_required,
    decision_reason, take_back_reason, taken_back_at
FROM history_requests WHERE state IN ('received', 'approved') AND state = 'received' AND no > :after ORDER BY no LIMIT :limit

-- name: of_user
-- Rule 114: A user's own requests and those of delegates for this user, newest first.
SELECT no, request_id, requester_id, on_behalf_of, audience, state, criteria, other_names, animal, subject, identity_document, from_on, to_on,
    case_number, reason, persons, patient_ids, asked_at, answered_at, decided_by, decided_at, collect_until, seq, is_required,
    decision_reason, take_back_reason, taken_back_at
FROM history_requests WHERE no IN (
    SELECT no FROM (
        SELECT no FROM history_requests WHERE requester_id = :account_id AND no < :before ORDER BY no DESC LIMIT :limit) AS own
    UNION ALL
    SELECT no FROM (
        SELECT no FROM history_requests WHERE on_behalf_of = :account_id AND on_behalf_of <> '' AND no < :before
        ORDER BY no DESC LIMIT :limit) AS delegated)
ORDER BY no DESC LIMIT :limit

-- name: of_all
SELECT no, request_id, requester_id, on_behalf_of, audience, state, criteria, other_names, animal, subject, identity_document, from_on, to_on,
    case_number, reason, persons, patient_ids, asked_at, answered_at, decided_by, decided_at, collect_until, seq, is_required,
    decision_reason, take_back_reason, taken_back_at
FROM history_requests WHERE no < :before ORDER BY no DESC LIMIT :limit

-- name: uncollected
-- Approved requests whose last day has passed, page by page. SQLite uses the index only if its condition is repeated.
SELECT no FROM history_requests
WHERE state IN ('received', 'approved') AND state = 'approved' AND no > :after AND collect_until < :today ORDER BY no LIMIT :limit

-- name: approved
-- Rule 97: The approved requests whose reports have not been retrieved, page by page.
SELECT no, request_id FROM history_requests
WHERE state IN ('received', 'approved') AND state = 'approved' AND no > :after ORDER BY no LIMIT :limit

-- name: peek
SELECT no, request_id, requester_id, on_behalf_of, audience, state, criteria, other_names, animal, subject, identity_document, from_on, to_on,
    case_number, reason, persons, patient_ids, asked_at, answered_at, decided_by, decided_at, collect_until, seq, is_required,
    decision_reason, take_back_reason, taken_back_at
FROM history_requests WHERE request_id = :request_id

-- name: close_pending
-- Rule 96: A request ends without an administrator's decision.
UPDATE history_requests SET state = 'denied', decided_at = :decided_at, decision_reason = :reason
WHERE request_id = :request_id AND state = 'received'

-- name: expire_one
UPDATE history_requests SET state = 'expired' WHERE no = :no AND state = 'approved' AND collect_until < :today

-- name: page_between
SELECT no, request_id, requester_id, on_behalf_of, audience, state, criteria, other_names, animal, subject, identity_document, from_on, to_on,
    case_number, reason, persons, patient_ids, asked_at, answered_at, decided_by, decided_at, collect_until, seq, is_required,
    decision_reason, take_back_reason, taken_back_at
FROM history_requests WHERE asked_at >= :from_at AND asked_at < :to_at AND (asked_at > :from_at OR no > :after)
ORDER BY asked_at, no LIMIT :limit

-- name: count_since
SELECT count(*) AS number FROM (SELECT 1 FROM history_requests WHERE asked_at >= :since ORDER BY asked_at LIMIT :limit) AS recent

-- name: first_since
-- The number of the first request since a moment.
SELECT no FROM history_requests WHERE asked_at >= :since ORDER BY asked_at, no LIMIT 1

-- name: looks
-- Rule 115: Requests of people who treat patients, with those whose fills they got, page by page.
SELECT no, requester_id, on_behalf_of, patient_ids, is_required,
    (SELECT operator_id FROM query_origins WHERE seq = r.seq) AS operator_id FROM history_requests AS r
WHERE no > :after AND audience = 'treating' AND patient_ids <> '[]' ORDER BY no LIMIT :limit
