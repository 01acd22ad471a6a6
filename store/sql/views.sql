-- Rule 124. The columns of each audit query are fields of ``Search``. searches.sql explains the period.

-- name: add
INSERT INTO patient_views (patient_key, part, criteria, born_on, kind, viewer_id, on_behalf_of, role, operator, request_id,
    case_number, reason, viewed_at, seq)
VALUES (:patient_key, :part, :criteria, :born_on, :kind, :viewer_id, :on_behalf_of, :role, :operator, :request_id,
    :case_number, :reason, :viewed_at, :seq)

-- name: by_viewer
SELECT viewed_at AS asked_at, seq, 'query' AS act, kind AS view, viewer_id AS requester_id, on_behalf_of, operator, criteria,
    case_number, reason, patient_key || part AS patient_id
FROM patient_views
WHERE viewer_id = :account_id AND viewed_at >= :from_at AND (viewed_at, seq) < (:to_at, :before_seq)
ORDER BY viewed_at DESC, seq DESC LIMIT (SELECT CAST(:limit AS bigint))

-- name: by_delegates
SELECT viewed_at AS asked_at, seq, 'query' AS act, kind AS view, viewer_id AS requester_id, on_behalf_of, operator, criteria,
    case_number, reason, patient_key || part AS patient_id
FROM patient_views
WHERE on_behalf_of = :account_id AND on_behalf_of <> '' AND viewed_at >= :from_at AND (viewed_at, seq) < (:to_at, :before_seq)
ORDER BY viewed_at DESC, seq DESC LIMIT (SELECT CAST(:limit AS bigint))

-- name: of_key
SELECT viewed_at AS asked_at, seq, 'query' AS act, kind AS view, viewer_id AS requester_id, on_behalf_of, operator, case_number,
    reason, patient_key || part AS patient_id
FROM patient_views WHERE patient_key = :key AND viewed_at BETWEEN :from_at AND :to_at

-- name: born_on
SELECT viewed_at AS asked_at, seq, 'query' AS act, kind AS view, viewer_id AS requester_id, on_behalf_of, operator, criteria,
    case_number, reason, (SELECT patient_ids FROM history_requests WHERE request_id = v.request_id) AS patient_ids
FROM patient_views AS v WHERE born_on = :born_on AND born_on <> '' AND viewed_at BETWEEN :from_at AND :to_at

-- name: by_staff
-- Rule 104: The views of one patient key for the access log, newest first. It has the columns of releases.of_keys.
SELECT v.patient_key || v.part AS patient_id, v.seq, v.viewed_at AS released_at, v.role, '' AS on_behalf_of, v.case_number,
    coalesce((SELECT first_name || ' ' || last_name FROM accounts WHERE account_id = v.viewer_id), nullif(v.operator, ''),
        v.viewer_id) AS name,
    coalesce((SELECT requester_id FROM history_requests WHERE request_id = v.request_id), '') AS case_holder_id,
    (SELECT operator FROM query_origins WHERE seq = v.seq) AS operator, 0 AS is_report, v.viewer_id
FROM patient_views AS v WHERE v.patient_key = :key AND v.kind IN ('match', 'alert', 'request')
ORDER BY v.viewed_at DESC LIMIT :limit

-- name: match_searches
-- Rule 115: The names that administrators looked up among the possible patient matches, page by page.
SELECT no, viewed_at AS asked_at, viewer_id AS requester_id, criteria,
    (SELECT operator_id FROM query_origins WHERE seq = v.seq) AS operator_id FROM patient_views AS v
WHERE kind = 'match_search' AND (viewed_at, no) > (:from_at, :after) AND viewed_at < :to_at ORDER BY viewed_at, no LIMIT :limit

-- name: audit_searches
-- Rule 115: The audits of a period, page by page.
SELECT no, asked_at, requester_id, CASE WHEN act = 'patient_audit' THEN criteria ELSE '' END AS criteria,
    (SELECT operator_id FROM query_origins WHERE seq = a.seq) AS operator_id FROM search_audits AS a
WHERE (asked_at, no) > (:from_at, :after) AND asked_at < :to_at ORDER BY asked_at, no LIMIT :limit
