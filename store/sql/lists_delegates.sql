-- name: open
-- Rules 7 and 23: The links of an account, as delegate or supervisor, the latest first. ``delegates.of_account`` reads the same set.
SELECT l.no AS mark, l.state, l.asked_at, l.decided_at, l.delegate_id, l.supervisor_id, s.email AS supervisor_email,
    s.first_name || ' ' || s.last_name AS supervisor_name, coalesce(d.email, r.email) AS delegate_email,
    coalesce(d.first_name, r.first_name) || ' ' || coalesce(d.last_name, r.last_name) AS delegate_name,
    coalesce(d.state, 'applicant') AS delegate_state, s.state AS supervisor_state, r.role AS delegate_role, d.facility, r.applicant,
    s.role AS supervisor_role
FROM delegate_links AS l JOIN accounts AS s ON s.account_id = l.supervisor_id
    JOIN registrations AS r ON r.registration_id = l.delegate_id LEFT JOIN accounts AS d ON d.account_id = l.delegate_id
WHERE (l.delegate_id = :owner OR l.supervisor_id = :owner) AND l.state IN ('asked', 'approved') AND l.no < :after
    AND CAST(:only AS TEXT) IN ('', l.delegate_id, l.supervisor_id)
ORDER BY l.no DESC LIMIT :limit

-- name: ended
SELECT l.no AS mark, l.state, l.asked_at, l.decided_at, l.delegate_id, l.supervisor_id, s.email AS supervisor_email,
    s.first_name || ' ' || s.last_name AS supervisor_name, coalesce(d.email, r.email) AS delegate_email,
    coalesce(d.first_name, r.first_name) || ' ' || coalesce(d.last_name, r.last_name) AS delegate_name
FROM delegate_links AS l JOIN accounts AS s ON s.account_id = l.supervisor_id
    JOIN registrations AS r ON r.registration_id = l.delegate_id LEFT JOIN accounts AS d ON d.account_id = l.delegate_id
WHERE (l.delegate_id = :owner OR l.supervisor_id = :owner) AND l.state IN ('refused', 'ended') AND l.no < :after
    AND CAST(:only AS TEXT) IN ('', l.delegate_id, l.supervisor_id)
ORDER BY l.no DESC LIMIT :limit
