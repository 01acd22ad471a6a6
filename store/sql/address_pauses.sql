-- name: set
-- Changes 0 rows if the address has a newer failure.
UPDATE bounced_addresses SET failed_at = :failed_at, resumes_at = :resumes_at
WHERE address_key = :address_key AND state = 'bounced' AND coalesce(failed_at, bounced_at) <= :failed_at

-- name: paused_among sqlite
SELECT address_key FROM bounced_addresses
WHERE address_key IN (SELECT value FROM json_each(:keys)) AND +state = 'bounced' AND (resumes_at IS NULL OR resumes_at > :now)

-- name: paused_among postgres
SELECT address_key FROM bounced_addresses
WHERE address_key = ANY (ARRAY(SELECT value FROM jsonb_array_elements_text(CAST(:keys AS jsonb))))
    AND state = 'bounced' AND (resumes_at IS NULL OR resumes_at > :now)

-- name: without_end
SELECT address_key, bounced_at AS suppressed_at, coalesce(failed_at, bounced_at) AS failed_at FROM bounced_addresses
WHERE state = 'bounced' AND resumes_at IS NULL ORDER BY bounced_at DESC, no DESC

-- name: reached
-- A failure moves resumes_at into the future, so none has followed these emails.
SELECT address_key FROM bounced_addresses b
WHERE state = 'bounced' AND resumes_at <= :sent_by AND (
    SELECT settled_at FROM outbox
    WHERE channel = 'mail' AND state = 'sent' AND lower(destination) = lower(b.address_key) AND settled_at >= b.resumes_at
    ORDER BY settled_at LIMIT 1
) <= :sent_by

-- name: resumed
-- Emails flow again when the pause ends, or when the address is restored before that.
SELECT address_key FROM (
    SELECT address_key, CASE
        WHEN state = 'bounced' THEN resumes_at
        WHEN resumes_at <= restored_at THEN resumes_at
        WHEN restored_at >= bounced_at THEN restored_at END AS resumed_at
    FROM bounced_addresses
) AS addresses WHERE resumed_at >= :since AND resumed_at < :until
