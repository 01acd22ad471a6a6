-- name: queued_between
SELECT name, destination, key, facts AS facts_json, state FROM outbox
WHERE channel = 'mail' AND key IS NOT NULL AND created_at >= :since AND created_at <= :until
