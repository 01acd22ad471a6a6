-- name: one
-- Every account began as a registration, and has the current name.
SELECT coalesce(a.first_name, r.first_name) AS first_name, coalesce(a.last_name, r.last_name) AS last_name
FROM registrations AS r LEFT JOIN accounts AS a ON a.account_id = r.registration_id WHERE r.registration_id = :user_id
