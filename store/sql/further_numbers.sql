-- name: add
INSERT INTO further_dea_numbers (account_id, number_key, counts_as)
VALUES (:account_id, :number_key,
    coalesce((SELECT counts_as FROM further_dea_numbers WHERE account_id = :account_id AND is_removed = 0 LIMIT 1), :counts_as))
ON CONFLICT (account_id, number_key) DO UPDATE SET is_removed = 0, counts_as = excluded.counts_as
WHERE further_dea_numbers.is_removed = 1

-- name: remove
UPDATE further_dea_numbers SET is_removed = 1 WHERE account_id = :account_id AND number_key = :number_key

-- name: count_as
UPDATE further_dea_numbers SET counts_as = :counts_as WHERE account_id = :account_id

-- name: of_account
SELECT number_key FROM further_dea_numbers WHERE account_id = :account_id AND is_removed = 0 ORDER BY number_key

-- name: counted_as sqlite
-- A closed account's number may pass to a new account, whose treatments must not stand under a number that it lacks.
SELECT f.number_key, f.counts_as FROM further_dea_numbers AS f CROSS JOIN accounts AS a
WHERE f.number_key IN (SELECT value FROM json_each(:numbers))
    AND f.is_removed = 0 AND a.account_id = f.account_id AND (a.state IN ('active', 'suspended')) IS TRUE

-- name: counted_as postgres
SELECT f.number_key, f.counts_as FROM further_dea_numbers AS f
CROSS JOIN LATERAL (SELECT state FROM accounts WHERE account_id = f.account_id OFFSET 0) AS a
WHERE f.number_key = ANY (ARRAY(SELECT jsonb_array_elements_text(CAST(:numbers AS jsonb))))
    AND f.is_removed = 0 AND a.state IN ('active', 'suspended')

-- name: patients sqlite
-- Who has a record under a prescriber's number.
SELECT DISTINCT patient_key FROM patient_records INDEXED BY patient_records_by_prescriber
WHERE month IN (SELECT month FROM record_months) AND prescriber = :number AND prescriber <> ''

-- name: patients postgres
SELECT DISTINCT r.patient_key FROM record_months AS m CROSS JOIN LATERAL
    (SELECT patient_key FROM patient_records WHERE month = m.month AND prescriber = :number AND prescriber <> '' OFFSET 0) AS r
