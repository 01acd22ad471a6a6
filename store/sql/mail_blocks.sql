-- name: add
UPDATE mail_failures SET is_blocked = 1 WHERE address_key = :address_key AND failed_at = :failed_at AND status = :status

-- name: addresses
-- bounces.stopped_with_accounts has the same conditions for an address that is in use, or was.
SELECT status, failed_at, attempted_at,
    (
        SELECT settled_at FROM outbox
        WHERE channel = 'mail' AND state = 'sent' AND lower(destination) = lower(blocked.address_key)
            AND settled_at > blocked.failed_at AND settled_at > blocked.attempted_at
        ORDER BY settled_at LIMIT 1
    ) AS next_sent_at,
    (
        (SELECT no FROM accounts WHERE email_key = blocked.address_key AND state IN ('active', 'suspended') LIMIT 1) IS NOT NULL
        OR EXISTS (SELECT 1 FROM dispensers WHERE lower(contact_email) = lower(blocked.address_key))
        OR EXISTS (SELECT 1 FROM further_contacts WHERE further_contacts.address_key = blocked.address_key)
    ) AS is_in_use,
    (
        (SELECT no FROM accounts WHERE email_key = blocked.address_key LIMIT 1) IS NOT NULL
        OR (SELECT no FROM outbox WHERE name = 'account.email_changed' AND lower(destination) = lower(blocked.address_key) LIMIT 1) IS NOT NULL
    ) AS had_account
FROM (
    SELECT status, address_key,
        (SELECT max(f.failed_at) FROM mail_failures f WHERE f.address_key = m.address_key) AS failed_at,
        (SELECT max(coalesce(f.attempted_at, f.failed_at)) FROM mail_failures f WHERE f.address_key = m.address_key) AS attempted_at
    FROM mail_failures m WHERE is_blocked = 1 GROUP BY status, address_key
) AS blocked

-- name: end
UPDATE mail_failures SET is_blocked = 0 WHERE is_blocked = 1 AND status = :status
