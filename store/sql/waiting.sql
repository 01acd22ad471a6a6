-- name: times
-- A paused queue gets the time of the whole backlog, because only that has an index.
SELECT queue, 'sample' AS source, watermark AS since, 0 AS is_paused FROM queue_samples
UNION ALL SELECT queue, 'checkpoint', read_to, CASE WHEN queue IN (SELECT part FROM paused) THEN is_held ELSE 0 END FROM queue_marks
UNION ALL SELECT queue, 'backlog', received_at, 0 FROM (SELECT queue, received_at FROM backlog ORDER BY received_at LIMIT 1) AS oldest
UNION ALL SELECT part, 'backlog', (SELECT min(received_at) FROM backlog), 1 FROM paused
    WHERE (SELECT no FROM backlog WHERE backlog.queue = paused.part ORDER BY sender, no LIMIT 1) IS NOT NULL

-- name: last_seen
SELECT max(seen_at) AS seen_at
FROM (SELECT sampled_at AS seen_at FROM queue_samples UNION ALL SELECT read_to FROM queue_marks WHERE is_held = 0) AS signs
