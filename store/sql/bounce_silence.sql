-- name: newest_failure
SELECT failed_at, is_rejection FROM mail_failures ORDER BY failed_at DESC LIMIT 1

-- name: newest_forwarding_failure
SELECT failed_at FROM forwarding_failures ORDER BY failed_at DESC LIMIT 1

-- name: sent
-- The first emails that were sent since a moment. The folder transport's reply begins with "stored as".
SELECT count(*) AS count, min(settled_at) AS first_at, max(settled_at) AS last_at FROM (
    SELECT settled_at, reply FROM outbox WHERE channel = 'mail' AND state = 'sent' AND settled_at > :since
    ORDER BY settled_at LIMIT :limit
) AS sent WHERE coalesce(reply, '') NOT LIKE 'stored as %'

-- name: probes
-- The first email after the pause of each address that has failed again while it was suppressed. A failure moves resumes_at into
-- the future, so none has followed these emails.
SELECT status, restored_at, sent_at FROM (
    SELECT status, CASE WHEN state = 'restored' THEN restored_at END AS restored_at, (
        SELECT settled_at FROM outbox
        WHERE channel = 'mail' AND state = 'sent' AND lower(destination) = lower(b.address_key) AND settled_at >= b.resumes_at
        ORDER BY settled_at LIMIT 1
    ) AS sent_at
    FROM bounced_addresses b
    WHERE failed_at > bounced_at AND status IS NOT NULL AND (state = 'bounced' OR restored_at > :since)
) AS probes WHERE sent_at > :since
