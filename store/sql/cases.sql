-- name: open_with_number
-- Rule 104: The open cases with this number, in any account.
SELECT account_id, case_number FROM cases WHERE lower(case_number) = lower(CAST(:case_number AS TEXT)) AND closed_on IS NULL

-- name: close_for_user
UPDATE cases SET closed_on = :closed_on, closed_by = :closed_by, closing_reason = :closing_reason
WHERE account_id = :account_id AND case_number = :case_number AND closed_on IS NULL

-- name: for_administrators
-- An account's open cases, and then those that an administrator closed.
SELECT case_number, opened_on, closed_on, nullif(closed_by, '') AS closed_by, nullif(closing_reason, '') AS closing_reason
FROM cases WHERE account_id = :account_id AND (closed_on IS NULL OR closed_by <> '')
ORDER BY closed_on IS NOT NULL, no DESC LIMIT :limit
