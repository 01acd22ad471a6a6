-- name: add
-- Keeps the maximums, so it does not matter how many workers add the same sample.
INSERT INTO queue_peaks (slot, queue, message_count, peaked_at, wait_seconds)
VALUES (:slot, :queue, :message_count, :peaked_at, :wait_seconds)
ON CONFLICT (slot, queue) DO UPDATE SET
    message_count = CASE WHEN excluded.message_count > queue_peaks.message_count
        THEN excluded.message_count ELSE queue_peaks.message_count END,
    peaked_at = CASE WHEN excluded.message_count >= queue_peaks.message_count
        THEN excluded.peaked_at ELSE queue_peaks.peaked_at END,
    wait_seconds = CASE WHEN excluded.wait_seconds > queue_peaks.wait_seconds
        THEN excluded.wait_seconds ELSE queue_peaks.wait_seconds END
WHERE excluded.message_count > 0

-- name: forget
DELETE FROM queue_peaks WHERE slot < :before

-- name: of_queue
SELECT slot, queue, message_count, peaked_at, wait_seconds FROM queue_peaks WHERE queue = :queue AND slot >= :since ORDER BY slot

-- name: of_all
SELECT slot, queue, message_count, peaked_at, wait_seconds FROM queue_peaks WHERE slot >= :since ORDER BY slot

-- name: throughput
-- A message counts once, when it has its final outcome.
SELECT slot, sum(CASE WHEN outcome = 'dead' THEN 0 ELSE number END) AS finished,
    sum(CASE WHEN outcome = 'dead' THEN number ELSE 0 END) AS failed
FROM flow WHERE slot >= :since AND outcome NOT IN ('waiting', 'duplicate')
    AND kind {in texts :kinds}
GROUP BY slot
