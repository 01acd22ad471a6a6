-- name: any_unfinished
-- Whether a message may still be retried, woken or replayed.
SELECT (SELECT min(seq) FROM deferred) IS NOT NULL
    OR (SELECT min(died_at) FROM dead_letters WHERE state = 'open') IS NOT NULL AS is_unfinished

-- name: put sqlite
-- The parameter is a JSON list of [topic, record, item, severity]. Commands share the number of the message before them.
INSERT INTO decisions (topic, record, item, seq, severity, kind, message_id, sent_by)
SELECT value ->> 0, value ->> 1, value ->> 2, :seq, value ->> 3, :kind, :message_id, :sent_by
FROM json_each(:decided) WHERE true
ON CONFLICT (topic, record, item, seq) DO UPDATE
SET severity = excluded.severity, kind = excluded.kind, message_id = excluded.message_id, sent_by = excluded.sent_by

-- name: put postgres
INSERT INTO decisions (topic, record, item, seq, severity, kind, message_id, sent_by)
SELECT value ->> 0, value ->> 1, value ->> 2, :seq, CAST(value ->> 3 AS bigint), :kind, :message_id, :sent_by
FROM jsonb_array_elements(CAST(:decided AS jsonb))
ON CONFLICT (topic, record, item, seq) DO UPDATE
SET severity = excluded.severity, kind = excluded.kind, message_id = excluded.message_id, sent_by = excluded.sent_by

-- name: last_seq
SELECT coalesce(max(seq), 0) AS seq FROM inbox

-- name: since
-- The decisions on one subject, page by page.
SELECT seq, severity, kind, message_id, sent_by FROM decisions
WHERE topic = :topic AND record = :record AND item = :item AND seq > :after ORDER BY seq LIMIT :limit

-- name: lock sqlite
-- SQLite has one writer, so it needs no lock.
SELECT 1 AS is_locked

-- name: lock postgres
-- All other decisions wait for this transaction. So once it has the lock, it may be idle or wait for a row for only 10 seconds,
-- unless the session's limit is shorter. Its pauses normally take milliseconds, and it runs again if it is ended.
SELECT set_config(name, CAST(CAST(1000 * extract(epoch FROM
    least(nullif(CAST(current_setting(name) AS interval), interval '0'), interval '10 seconds')) AS integer) AS text), true) AS time_limit
FROM pg_advisory_xact_lock(hashtext(current_schema() || '.decisions')),
    unnest(ARRAY['idle_in_transaction_session_timeout', 'lock_timeout']) AS name
