-- Rule 124. The columns of most queries are fields of ``Search``, except collected_pages. It reads from :from_at to :to_at, both included.
-- A page of a user's searches ends within :to_at, before the message :before_seq.

-- name: note_audit
INSERT INTO search_audits (requester_id, act, subject, criteria, born_on, reason, asked_at, seq)
VALUES (:requester_id, :act, :subject, :criteria, :born_on, :reason, :asked_at, :seq)

-- name: note_offer
INSERT INTO history_offers (patient_id, request_id) VALUES (:patient_id, :request_id) ON CONFLICT DO NOTHING

-- name: start_by
-- Each "start" query returns the time from which a period has :limit entries, or no row if the period has fewer. The subqueries
-- hide the limit from PostgreSQL's planner, which would read and sort the whole period if it expected fewer rows than the limit.
SELECT asked_at FROM (
    SELECT * FROM (SELECT asked_at FROM history_requests
        WHERE requester_id = :account_id AND asked_at >= :from_at AND asked_at < :to_at
        ORDER BY asked_at DESC LIMIT (SELECT CAST(:limit AS bigint))) AS newest
    UNION ALL
    SELECT * FROM (SELECT asked_at FROM history_requests
        WHERE on_behalf_of = :account_id AND on_behalf_of <> '' AND asked_at >= :from_at AND asked_at < :to_at
        ORDER BY asked_at DESC LIMIT (SELECT CAST(:limit AS bigint))) AS newest
    UNION ALL
    SELECT * FROM (SELECT asked_at FROM refused_queries
        WHERE requester_id = :account_id AND asked_at >= :from_at AND asked_at < :to_at
        ORDER BY asked_at DESC LIMIT (SELECT CAST(:limit AS bigint))) AS newest
    UNION ALL
    SELECT * FROM (SELECT asked_at FROM refused_queries
        WHERE on_behalf_of = :account_id AND asked_at >= :from_at AND asked_at < :to_at
        ORDER BY asked_at DESC LIMIT (SELECT CAST(:limit AS bigint))) AS newest
    UNION ALL
    SELECT * FROM (SELECT asked_at FROM patient_queries
        WHERE requester_id = :account_id AND asked_at >= :from_at AND asked_at < :to_at
        ORDER BY asked_at DESC LIMIT (SELECT CAST(:limit AS bigint))) AS newest
    UNION ALL
    SELECT * FROM (SELECT asked_at FROM patient_queries
        WHERE on_behalf_of = :account_id AND asked_at >= :from_at AND asked_at < :to_at
        ORDER BY asked_at DESC LIMIT (SELECT CAST(:limit AS bigint))) AS newest
    UNION ALL
    SELECT * FROM (SELECT asked_at FROM search_audits
        WHERE requester_id = :account_id AND asked_at >= :from_at AND asked_at < :to_at
        ORDER BY asked_at DESC LIMIT (SELECT CAST(:limit AS bigint))) AS newest
) AS entries ORDER BY asked_at DESC LIMIT 1 OFFSET CAST(:limit AS bigint) - 1

-- name: start_of_releases_by
-- A release has a row for each of its patients.
SELECT released_at AS asked_at FROM (
    SELECT * FROM (SELECT DISTINCT released_at FROM history_releases
        WHERE account_id = :account_id AND released_at >= :from_at AND released_at < :to_at
        ORDER BY released_at DESC LIMIT (SELECT CAST(:limit AS bigint))) AS newest
    UNION ALL
    SELECT * FROM (SELECT DISTINCT released_at FROM history_releases
        WHERE on_behalf_of = :account_id AND on_behalf_of <> '' AND released_at >= :from_at AND released_at < :to_at
        ORDER BY released_at DESC LIMIT (SELECT CAST(:limit AS bigint))) AS newest
) AS entries ORDER BY released_at DESC LIMIT 1 OFFSET CAST(:limit AS bigint) - 1

-- name: start_of
SELECT asked_at FROM (
    SELECT released_at AS asked_at FROM history_releases
    WHERE patient_id >= :key AND patient_id < :key || 'g' AND released_at >= :from_at AND released_at < :to_at
    UNION ALL
    SELECT asked_at FROM patient_queries WHERE patient_key = :key AND asked_at >= :from_at AND asked_at < :to_at
) AS entries ORDER BY asked_at DESC LIMIT 1 OFFSET CAST(:limit AS bigint) - 1

-- name: start_born_on sqlite
SELECT asked_at FROM history_requests
WHERE criteria <> '' AND json_extract(criteria, '$.date_of_birth') = :born_on AND asked_at >= :from_at AND asked_at < :to_at
ORDER BY asked_at DESC LIMIT 1 OFFSET CAST(:limit AS bigint) - 1

-- name: start_born_on postgres
SELECT asked_at FROM history_requests
WHERE criteria <> '' AND CAST(nullif(criteria, '') AS json) ->> 'date_of_birth' = :born_on
    AND asked_at >= :from_at AND asked_at < :to_at
ORDER BY asked_at DESC LIMIT 1 OFFSET (SELECT CAST(:limit AS bigint) - 1)

-- name: requests_by
SELECT asked_at, seq, 'request' AS act, requester_id, on_behalf_of, state, audience, criteria, other_names, animal, subject,
    case_number, reason, persons, patient_ids
FROM history_requests WHERE no IN (
    SELECT no FROM history_requests WHERE requester_id = :account_id AND asked_at BETWEEN :from_at AND :to_at
    UNION ALL
    SELECT no FROM history_requests WHERE on_behalf_of = :account_id AND on_behalf_of <> '' AND asked_at BETWEEN :from_at AND :to_at)
    AND (asked_at < :to_at OR seq < :before_seq)
ORDER BY asked_at DESC, seq DESC LIMIT :limit

-- name: releases_by
-- The reports that left later than their request. One that has no new patient was opened or sent again.
-- The rows of one message are combined first, because an activity report has thousands.
SELECT r.released_at AS asked_at, r.seq, r.account_id AS requester_id, r.on_behalf_of, r.reason, q.audience, q.criteria,
    q.other_names, q.animal, q.subject, q.case_number, q.persons, q.patient_ids, q.collected_pages,
    CASE WHEN EXISTS (
        SELECT 1 FROM history_releases AS n WHERE n.request_id = r.request_id AND n.seq = r.seq AND NOT EXISTS (
            SELECT 1 FROM history_releases AS e WHERE e.patient_id = n.patient_id AND e.seq < n.seq AND e.request_id = n.request_id))
    THEN 'released' ELSE 'reopened' END AS act
FROM (
    SELECT seq, min(patient_id) AS patient_id FROM history_releases
    WHERE account_id = :account_id AND released_at BETWEEN :from_at AND :to_at GROUP BY seq
    UNION
    SELECT seq, min(patient_id) FROM history_releases
    WHERE on_behalf_of = :account_id AND on_behalf_of <> '' AND released_at BETWEEN :from_at AND :to_at GROUP BY seq
) AS messages CROSS JOIN history_releases AS r CROSS JOIN history_requests AS q
WHERE r.patient_id = messages.patient_id AND r.seq = messages.seq AND (r.released_at < :to_at OR r.seq < :before_seq)
    AND q.request_id = r.request_id AND q.seq <> r.seq
ORDER BY r.released_at DESC, r.seq DESC LIMIT :limit

-- name: refusals_by
SELECT asked_at, seq, 'refused' AS act, requester_id, on_behalf_of, code AS state
FROM refused_queries WHERE no IN (
    SELECT no FROM refused_queries WHERE requester_id = :account_id AND asked_at BETWEEN :from_at AND :to_at
    UNION ALL
    SELECT no FROM refused_queries WHERE on_behalf_of = :account_id AND asked_at BETWEEN :from_at AND :to_at)
    AND (asked_at < :to_at OR seq < :before_seq)
ORDER BY asked_at DESC, seq DESC LIMIT :limit

-- name: queries_by
SELECT asked_at, seq, 'query' AS act, requester_id, on_behalf_of, case_number, patient_key || part AS patient_id
FROM patient_queries WHERE no IN (
    SELECT no FROM patient_queries WHERE requester_id = :account_id AND asked_at BETWEEN :from_at AND :to_at
    UNION ALL
    SELECT no FROM patient_queries WHERE on_behalf_of = :account_id AND asked_at BETWEEN :from_at AND :to_at)
    AND (asked_at < :to_at OR seq < :before_seq)
ORDER BY asked_at DESC, seq DESC LIMIT :limit

-- name: audits_by
SELECT asked_at, seq, act, requester_id, subject, criteria, reason FROM search_audits
WHERE requester_id = :account_id AND asked_at BETWEEN :from_at AND :to_at AND (asked_at < :to_at OR seq < :before_seq)
ORDER BY asked_at DESC, seq DESC LIMIT :limit

-- name: releases_of
-- The ids of the patients with a key begin with it, and 'g' comes after all hexadecimal digits.
SELECT r.released_at AS asked_at, r.seq, r.account_id AS requester_id, r.on_behalf_of, r.reason, r.patient_id, q.state, q.audience,
    q.criteria, q.other_names, q.animal, q.subject, q.case_number, q.collected_pages,
    CASE WHEN q.seq = r.seq THEN 'request' WHEN EXISTS (
        SELECT 1 FROM history_releases AS e WHERE e.patient_id = r.patient_id AND e.seq < r.seq AND e.request_id = r.request_id)
    THEN 'reopened' ELSE 'released' END AS act
FROM history_releases AS r CROSS JOIN history_requests AS q
WHERE r.patient_id >= :key AND r.patient_id < :key || 'g' AND r.released_at BETWEEN :from_at AND :to_at
    AND q.request_id = r.request_id

-- name: offers_of
-- The searches that offered a patient of this key as a choice.
SELECT q.asked_at, q.seq, 'request' AS act, q.requester_id, q.on_behalf_of, q.state, q.audience, q.criteria, q.other_names, q.animal,
    q.case_number, q.reason, o.patient_id, q.patient_ids
FROM history_offers AS o CROSS JOIN history_requests AS q
WHERE o.patient_id >= :key AND o.patient_id < :key || 'g' AND q.request_id = o.request_id
    AND q.asked_at || '' BETWEEN :from_at AND :to_at

-- name: queries_of
SELECT asked_at, seq, 'query' AS act, requester_id, on_behalf_of, case_number, patient_key || part AS patient_id
FROM patient_queries WHERE patient_key = :key AND asked_at BETWEEN :from_at AND :to_at

-- name: requests_born_on sqlite
SELECT asked_at, seq, 'request' AS act, requester_id, on_behalf_of, state, audience, criteria, other_names, animal, case_number,
    reason, patient_ids
FROM history_requests
WHERE criteria <> '' AND json_extract(criteria, '$.date_of_birth') = :born_on AND asked_at BETWEEN :from_at AND :to_at

-- name: requests_born_on postgres
SELECT asked_at, seq, 'request' AS act, requester_id, on_behalf_of, state, audience, criteria, other_names, animal, case_number,
    reason, patient_ids
FROM history_requests
WHERE criteria <> '' AND CAST(nullif(criteria, '') AS json) ->> 'date_of_birth' = :born_on AND asked_at BETWEEN :from_at AND :to_at

-- name: decisions_by
-- Each "decisions" query returns the decided requests, whose decision or take-back may be in the period.
SELECT requester_id, state, criteria, other_names, animal, subject, case_number, patient_ids, decided_at, decided_seq, decided_by,
    decision_reason, taken_back_at, take_back_reason
FROM history_requests
WHERE requester_id = :account_id AND decided_at <= :to_at AND coalesce(taken_back_at, decided_at) >= :from_at

-- name: decisions_of
SELECT q.requester_id, q.state, q.criteria, q.other_names, q.animal, q.subject, q.case_number, q.decided_at, q.decided_seq, q.decided_by,
    q.decision_reason, q.taken_back_at, q.take_back_reason, r.patient_id
FROM history_releases AS r CROSS JOIN history_requests AS q
WHERE r.patient_id >= :key AND r.patient_id < :key || 'g' AND r.case_number <> '' AND q.request_id = r.request_id
    AND q.decided_at || '' <= :to_at

-- name: decisions_born_on sqlite
SELECT requester_id, state, criteria, other_names, animal, subject, case_number, patient_ids, decided_at, decided_seq, decided_by,
    decision_reason, taken_back_at, take_back_reason
FROM history_requests
WHERE criteria <> '' AND json_extract(criteria, '$.date_of_birth') = :born_on AND decided_at || '' <= :to_at

-- name: decisions_born_on postgres
SELECT requester_id, state, criteria, other_names, animal, subject, case_number, patient_ids, decided_at, decided_seq, decided_by,
    decision_reason, taken_back_at, take_back_reason
FROM history_requests
WHERE criteria <> '' AND CAST(nullif(criteria, '') AS json) ->> 'date_of_birth' = :born_on AND decided_at || '' <= :to_at

-- name: audits_born_on
SELECT asked_at, seq, act, requester_id, criteria, reason FROM search_audits
WHERE born_on = :born_on AND asked_at BETWEEN :from_at AND :to_at
