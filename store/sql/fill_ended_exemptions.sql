-- name: end
UPDATE dispenser_exemptions SET declared_to_on = coalesce(declared_to_on, to_on), to_on = :to_on, ending_fill_on = :filled_on
WHERE dispenser = :dispenser AND ends_with_fill = 1 AND from_on <= :dispensed_on AND to_on >= :dispensed_on

-- name: with_voided_fill
SELECT x.no, x.dispenser, x.to_on, x.ending_fill_on, x.declared_to_on FROM dispenser_exemptions AS x
WHERE x.dispenser {in texts :dispensers} AND x.ending_fill_on >= :since
    AND (SELECT count(*) FROM dispenser_numbers AS n CROSS JOIN dispensations AS d
        WHERE n.dispenser = x.dispenser AND d.dispenser = n.number AND d.filled_on = x.ending_fill_on AND d.state = 'voided') > 0

-- name: next_fill
SELECT min(d.filled_on) AS filled_on FROM dispenser_numbers AS n CROSS JOIN dispensations AS d
WHERE n.dispenser = :dispenser AND d.dispenser = n.number AND d.filled_on >= :from_on AND d.state = 'active'

-- name: resume
UPDATE dispenser_exemptions SET to_on = :to_on, ending_fill_on = :filled_on WHERE no = :no
