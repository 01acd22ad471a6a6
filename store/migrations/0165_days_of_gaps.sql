-- Release 0.6.0 left a gap open if its records arrived as revisions. They report their days, however long ago they arrived.
INSERT INTO dispenser_days (dispenser, day, fills)
SELECT n.dispenser, d.filled_on, count(*)
FROM dispenser_numbers AS n CROSS JOIN dispensations AS d
WHERE n.dispenser IN (SELECT dispenser FROM reporting_gaps) AND d.dispenser = n.number AND d.state = 'active'
    AND EXISTS (SELECT 1 FROM reporting_gaps AS g
        WHERE g.dispenser = n.dispenser AND d.filled_on BETWEEN g.missing_from AND g.missing_to)
GROUP BY n.dispenser, d.filled_on
ON CONFLICT (dispenser, day) DO NOTHING;
