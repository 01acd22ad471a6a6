-- Rule 29: A wrong unit now raises an uncertain alert. One from before the upgrade is not emailed until a later fill counts.
UPDATE projections SET passed_seq = (SELECT coalesce(rebuild_to, passed_seq) FROM projections WHERE name = 'treatments')
WHERE name = 'earlier_alerts';
