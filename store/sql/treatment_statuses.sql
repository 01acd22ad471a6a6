-- name: of_dispensers sqlite
SELECT dispenser, status FROM treatment_statuses WHERE dispenser IN (SELECT value FROM json_each(:dispensers)) AND number = ''

-- name: of_dispensers postgres
SELECT dispenser, status FROM treatment_statuses
WHERE dispenser = ANY (ARRAY(SELECT jsonb_array_elements_text(CAST(:dispensers AS jsonb)))) AND number = ''

-- name: put
INSERT INTO treatment_statuses (dispenser, number, status) VALUES (:dispenser, :number, :status)
ON CONFLICT (dispenser, number) DO UPDATE SET status = excluded.status

-- name: claim
-- A claim replaces no other reason for the protection, and no decision.
INSERT INTO treatment_statuses (dispenser, number, status) VALUES (:dispenser, :number, :status)
ON CONFLICT (dispenser, number) DO UPDATE SET status = excluded.status WHERE treatment_statuses.status = 'registered'

-- name: register_number
UPDATE treatment_statuses SET status = 'registered' WHERE dispenser = '' AND number = :number AND status = 'records'

-- name: undecided
SELECT coalesce(nullif(d.dea, ''), nullif(d.npi, ''), d.ncpdp, s.number) AS number, coalesce(d.name, '') AS name, s.status
FROM treatment_statuses AS s LEFT JOIN dispensers AS d ON d.dispenser = s.dispenser
WHERE s.status IN ('records', 'exemption', 'omitted') AND coalesce(d.facility, '') <> 'treatment_programme'
ORDER BY 2, 1
