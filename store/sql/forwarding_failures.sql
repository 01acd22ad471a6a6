-- name: record
-- A bounce continues the address's series, unless the previous one is too old.
INSERT INTO forwarding_failures (address_key, since_at, failed_at) VALUES (:address_key, :now, :now)
ON CONFLICT (address_key) DO UPDATE SET failed_at = excluded.failed_at,
    since_at = CASE WHEN forwarding_failures.failed_at < :forget_before THEN excluded.since_at ELSE forwarding_failures.since_at END

-- name: recent
-- The addresses with a bounce since a moment, each with the open account that has it, if there is one. As in
-- bounces.stopped_with_accounts, the address of a closed account and an account's former address count only for a pharmacy.
SELECT f.address_key, f.since_at,
    (SELECT account_id FROM accounts WHERE email_key = f.address_key AND state IN ('active', 'suspended') LIMIT 1) AS account_id
FROM forwarding_failures f
WHERE f.failed_at > :since AND (
    (SELECT 1 FROM accounts WHERE email_key = f.address_key AND state IN ('active', 'suspended') LIMIT 1) IS NOT NULL
    OR (
        (SELECT 1 FROM accounts AS closed WHERE closed.email_key = f.address_key LIMIT 1) IS NULL
        AND (SELECT no FROM outbox WHERE name = 'account.email_changed' AND lower(destination) = f.address_key LIMIT 1) IS NULL
    )
    OR (SELECT 1 FROM dispensers WHERE lower(contact_email) = lower(f.address_key) LIMIT 1) IS NOT NULL
    OR (SELECT 1 FROM further_contacts WHERE further_contacts.address_key = f.address_key LIMIT 1) IS NOT NULL
)
ORDER BY f.failed_at DESC
