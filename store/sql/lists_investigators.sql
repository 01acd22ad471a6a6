-- name: cases
-- Rule 24: The cases of an account, the latest first.
SELECT no AS mark, case_number, opened_on, closed_on FROM cases
WHERE account_id = :owner AND no < :after AND CAST(:only AS TEXT) IN ('', case_number)
    AND CAST(:state AS TEXT) IN ('', CASE WHEN closed_on IS NULL THEN 'open' ELSE 'closed' END)
ORDER BY no DESC LIMIT :limit

-- name: agencies
-- Rule 8: The present list of each agency, the latest first. The number of its first list is the agency's id.
SELECT l.no AS mark, CAST(f.no AS TEXT) AS agency_id, l.agency_key, l.agency, l.official_name, l.official_title, l.sent_on,
    l.recorded_by, l.persons
FROM agency_lists AS l
JOIN agency_lists AS f ON f.no = (SELECT min(no) FROM agency_lists WHERE agency_key = l.agency_key)
WHERE l.no < :after AND l.no = (SELECT max(no) FROM agency_lists WHERE agency_key = l.agency_key)
    AND CAST(:only AS TEXT) IN ('', CAST(f.no AS TEXT)) AND l.agency_key LIKE :pattern ESCAPE '!'
ORDER BY l.no DESC LIMIT :limit

-- name: members
-- Rule 8: Everybody who is or was on an agency's list, with the open account of the address or else its latest registration.
SELECT p.name, p.email_key AS email, p.dropped_on, r.registration_id, r.role, r.state AS registration_state,
    r.applicant, a.state AS account_state, t.trained_on
FROM agency_persons AS p
LEFT JOIN registrations AS r ON r.registration_id = coalesce(
    (SELECT account_id FROM accounts WHERE email_key = p.email_key AND state IN ('active', 'suspended')),
    (SELECT registration_id FROM registrations WHERE email_key = p.email_key ORDER BY no DESC LIMIT 1))
LEFT JOIN accounts AS a ON a.account_id = r.registration_id
LEFT JOIN trainings AS t ON t.registration_id = r.registration_id
WHERE p.agency_key = :agency_key ORDER BY lower(p.name), p.email_key
