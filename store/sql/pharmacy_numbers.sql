-- name: senders
-- The entries with whose NPI or NCPDP number the records under these numbers came. As in a submission, the NPI comes first.
-- The reported details add the numbers whose records arrived before the NPI was registered.
SELECT r.number, n.dispenser, n.number AS registered_number, 1 AS precedence
FROM registrants AS r CROSS JOIN dispenser_numbers AS n WHERE r.number {in texts :numbers} AND n.number = r.npi
UNION ALL
SELECT s.number, d.dispenser, coalesce(nullif(d.dea, ''), nullif(d.npi, ''), d.ncpdp), 2
FROM other_sites AS s CROSS JOIN dispensers AS d WHERE s.number {in texts :numbers} AND d.dispenser = s.dispenser
ORDER BY 1, 4, 2

-- name: reported
-- The numbers that came with these entries' NPI or NCPDP numbers, although the entries lack them.
SELECT dispenser, number FROM other_sites WHERE dispenser {in texts :dispensers}
