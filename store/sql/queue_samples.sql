-- name: put
-- A first sample may have no watermark. Its messages then count as waiting since the queue was last empty, was paused, or
-- was sampled. A watermark moves back only if it came from a wrong clock.
INSERT INTO queue_samples (queue, message_count, watermark, sampled_at, sampled_since)
VALUES (:queue, :message_count, coalesce(
    CAST(:watermark AS TEXT),
    (SELECT read_to FROM queue_marks WHERE queue = :queue),
    (SELECT since_at FROM paused WHERE part = :queue),
    CAST(:sampled_at AS TEXT)), :sampled_at, :sampled_at)
ON CONFLICT (queue) DO UPDATE SET message_count = excluded.message_count, sampled_at = excluded.sampled_at,
    watermark = CASE WHEN queue_samples.watermark < :watermark OR queue_samples.watermark > :believed_to
        THEN excluded.watermark ELSE queue_samples.watermark END,
    sampled_since = CASE WHEN queue_samples.sampled_at BETWEEN :unbroken_from AND :believed_to
        THEN queue_samples.sampled_since ELSE excluded.sampled_at END

-- name: all
SELECT queue, message_count, watermark, sampled_at, sampled_since FROM queue_samples ORDER BY queue
