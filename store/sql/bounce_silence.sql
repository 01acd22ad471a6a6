-- name: newest_failure
SELECT failed_at, is_rejection FROM mail_failures ORDER BY failed_at DESC LIMIT 1

-- name: newest_forwarding_failure
SELECT failed_at FROM forwarding_failures ORDER BY failed_at DESC LIMIT 1

-- name: sent
-- The first emails that were sent since a moment. The folder transport's reply begins with "stored as".
SELECT count(*) AS count, min(settled_at) AS first_at, max(settled_at) AS last_at FROM (
    SELECT settled_at, reply FROM outbox WHERE channel = 'mail' AND state = 'sent' AND settled_at > :since
    ORDER BY settled_at LIMIT :most
) AS sent WHERE coalesce(reply, '') NOT LIKE 'stored as %'
