-- name: add
-- Rules 104, 112: Someone got the fills of a patient.
INSERT INTO history_releases (patient_id, seq, released_at, request_id, account_id, on_behalf_of, role, case_number, reason)
VALUES (:patient_id, :seq, :released_at, :request_id, :account_id, :on_behalf_of, :role, :case_number, :reason)

-- name: patients
-- Whose fills were in the answers to a request.
SELECT DISTINCT patient_id FROM history_releases WHERE request_id = :request_id

-- name: of_keys sqlite
-- Who got the fills of patients with these keys, newest first. Their ids begin with the key, and 'g' comes after all hexadecimal digits.
SELECT r.patient_id, r.seq, r.released_at, r.role, coalesce(a.first_name || ' ' || a.last_name, r.account_id) AS name,
    coalesce(s.first_name || ' ' || s.last_name, r.on_behalf_of) AS on_behalf_of,
    (SELECT count(*) FROM cases AS c
        WHERE c.account_id = r.account_id AND c.case_number = r.case_number AND c.closed_on IS NULL) AS open_cases,
    r.case_number, (SELECT requester_id FROM history_requests WHERE request_id = r.request_id) AS case_holder_id,
    (SELECT operator FROM query_origins WHERE seq = r.seq) AS operator, 1 AS is_report
FROM json_each(:keys) AS k CROSS JOIN history_releases AS r LEFT JOIN accounts AS a ON a.account_id = r.account_id
    LEFT JOIN accounts AS s ON s.account_id = r.on_behalf_of
WHERE r.patient_id >= k.value AND r.patient_id < k.value || 'g' ORDER BY r.released_at DESC, r.seq DESC LIMIT :limit

-- name: of_keys postgres
-- With a plain join, the planner expects each key to match a ninth of the table, and scans it.
SELECT r.patient_id, r.seq, r.released_at, r.role,
    coalesce((SELECT first_name || ' ' || last_name FROM accounts WHERE account_id = r.account_id), r.account_id) AS name,
    coalesce((SELECT first_name || ' ' || last_name FROM accounts WHERE account_id = r.on_behalf_of), r.on_behalf_of) AS on_behalf_of,
    (SELECT count(*) FROM cases AS c
        WHERE c.account_id = r.account_id AND c.case_number = r.case_number AND c.closed_on IS NULL) AS open_cases,
    r.case_number, (SELECT requester_id FROM history_requests WHERE request_id = r.request_id) AS case_holder_id,
    (SELECT operator FROM query_origins WHERE seq = r.seq) AS operator, 1 AS is_report
FROM jsonb_array_elements_text(CAST(:keys AS jsonb)) AS k(value)
CROSS JOIN LATERAL (SELECT * FROM history_releases WHERE patient_id >= k.value AND patient_id < k.value || 'g' OFFSET 0) AS r
ORDER BY r.released_at DESC, r.seq DESC LIMIT :limit
