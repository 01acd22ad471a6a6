-- Rule 29: A rise in dose is now measured from the recent dose. Rises in the records that were read before the upgrade are not emailed.
UPDATE projections SET passed_seq = (SELECT coalesce(rebuild_to, passed_seq) FROM projections WHERE name = 'treatments')
WHERE name = 'earlier_alerts';
