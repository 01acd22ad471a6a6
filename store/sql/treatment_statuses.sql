-- name: of_dispensers
SELECT dispenser, status FROM treatment_statuses
WHERE dispenser {in texts :dispensers} AND number = ''

-- name: of_number
SELECT status FROM treatment_statuses WHERE dispenser = '' AND number = :number

-- name: put
INSERT INTO treatment_statuses (dispenser, number, status) VALUES (:dispenser, :number, :status)
ON CONFLICT (dispenser, number) DO UPDATE SET status = excluded.status

-- name: claim
-- A claim replaces no other reason for the protection, and no decision that the dispenser is not a program.
-- Release 0.9.0 may have stored 'typed' and 'overruled' during a rollback.
INSERT INTO treatment_statuses (dispenser, number, status) VALUES (:dispenser, :number, :status)
ON CONFLICT (dispenser, number) DO UPDATE SET status = excluded.status
WHERE treatment_statuses.status IN ('lapsed', 'typed', 'overruled')

-- name: undecided
SELECT coalesce(nullif(d.dea, ''), nullif(d.npi, ''), d.ncpdp, s.number) AS number, coalesce(d.name, '') AS name, s.status
FROM treatment_statuses AS s LEFT JOIN dispensers AS d ON d.dispenser = s.dispenser
WHERE s.status IN ('records', 'shared', 'exemption', 'omitted', 'imported') AND coalesce(d.facility, '') <> 'treatment_programme'
ORDER BY 2, 1

-- name: put_other_site
INSERT INTO other_sites (dispenser, number) VALUES (:dispenser, :number) ON CONFLICT (dispenser, number) DO NOTHING

-- name: lock_sites sqlite
-- SQLite has only one writer, so it needs no lock.
SELECT :dispenser AS is_locked

-- name: lock_sites postgres
SELECT 1 AS is_locked FROM pg_advisory_xact_lock(hashtextextended(current_schema() || '.sites.' || CAST(:dispenser AS TEXT), 0))

-- name: share_sites sqlite
SELECT :dispenser AS is_locked

-- name: share_sites postgres
SELECT 1 AS is_locked
FROM pg_advisory_xact_lock_shared(hashtextextended(current_schema() || '.sites.' || CAST(:dispenser AS TEXT), 0))

-- name: other_sites
-- The pharmacies' reported details add the numbers whose records arrived before the NPI was registered.
SELECT number FROM other_sites WHERE dispenser = :dispenser
UNION SELECT number FROM registrants WHERE npi = (SELECT nullif(npi, '') FROM dispensers WHERE dispenser = :dispenser)
EXCEPT SELECT number FROM dispenser_numbers WHERE dispenser = :dispenser
EXCEPT SELECT number FROM number_holders WHERE dispenser = :dispenser AND state <> 'erased'

-- name: active_record
SELECT d.filled_on FROM dispensations AS d WHERE d.state || ' ' || d.dispenser = 'active ' || :dispenser
ORDER BY d.filled_on DESC LIMIT 1
