-- name: changed
SELECT x.no, coalesce(nullif(d.dea, ''), nullif(d.npi, ''), d.ncpdp) AS number, x.reason, x.to_on, x.from_on,
    x.is_shortened = 1 AS is_shortened, x.is_repair > x.is_shortened AS is_repair
FROM (SELECT no FROM dispenser_exemptions WHERE is_shortened = 1
    UNION SELECT no FROM dispenser_exemptions WHERE is_unchecked = 1 AND reason <> '') AS changed
CROSS JOIN dispenser_exemptions AS x CROSS JOIN dispensers AS d WHERE x.no = changed.no AND d.dispenser = x.dispenser
ORDER BY x.is_shortened DESC, x.no

-- name: finish
UPDATE dispenser_exemptions SET is_shortened = 0, is_unchecked = 0, is_repair = 0 WHERE no = :no AND to_on = :to_on

-- name: page_end
-- The prescription number at which a page of a dispenser's records ends. It is NULL after the last page.
SELECT max(prescription_number) AS prescription_number FROM (
    SELECT prescription_number FROM dispensations WHERE dispenser = :dispenser AND prescription_number > :after
    ORDER BY prescription_number LIMIT :limit) AS page

-- name: active
SELECT {fill_key}, {fill_patient}, days_supply, product_id, ingredients, original, marks, seq FROM dispensations
WHERE dispenser = :dispenser AND prescription_number > :after AND prescription_number <= :upto AND state = 'active'

-- name: set_marks
UPDATE dispensations SET marks = :marks WHERE {fill_key = parameters} AND seq = :seq AND marks = :was
