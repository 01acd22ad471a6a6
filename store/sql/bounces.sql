-- name: mark
-- The address accepts no email. Changes 0 rows if it was restored after this bounce.
INSERT INTO bounced_addresses (address_key, address, state, status, bounced_at)
VALUES (:address_key, :address, 'bounced', :status, :bounced_at)
ON CONFLICT (address_key) DO UPDATE SET state = 'bounced', status = excluded.status, bounced_at = excluded.bounced_at
WHERE bounced_addresses.bounced_at < excluded.bounced_at
    AND (bounced_addresses.restored_at IS NULL OR bounced_addresses.restored_at < excluded.bounced_at)

-- name: restore
-- The address accepts email again. Changes 0 rows if it was not marked.
UPDATE bounced_addresses SET state = 'restored', restored_at = :restored_at WHERE address_key = :address_key AND state = 'bounced'

-- name: record
-- One bounce or restoration. It is kept for ever.
INSERT INTO bounce_history (address_key, act, status, actor, text, acted_at, seq)
VALUES (:address_key, :act, :status, :actor, :text, :acted_at, :seq)

-- name: transients
-- The number of temporary bounces of an address since a moment.
SELECT count(*) AS number FROM bounce_history WHERE address_key = :address_key AND act = 'transient' AND acted_at > :since

-- name: marked_among sqlite
-- Those of these addresses that accept no email.
SELECT address_key FROM bounced_addresses WHERE state = 'bounced' AND address_key IN (SELECT value FROM json_each(:keys))

-- name: marked_among postgres
SELECT address_key FROM bounced_addresses
WHERE state = 'bounced' AND address_key IN (SELECT value FROM jsonb_array_elements_text(CAST(:keys AS jsonb)))

-- name: marked_count
SELECT count(*) AS number FROM bounced_addresses WHERE state = 'bounced'

-- name: since_restored
-- The temporary bounces of an address since a moment and since its restoration.
SELECT status, acted_at FROM bounce_history
WHERE address_key = :address_key AND act = 'transient' AND acted_at > :since
    AND acted_at > coalesce((SELECT restored_at FROM bounced_addresses WHERE address_key = :address_key), '')

-- name: recipients
-- The number of addresses that bounced with one status in a period, up to a limit.
SELECT count(*) AS number FROM (
    SELECT DISTINCT address_key FROM bounce_history
    WHERE act = 'transient' AND status = :status AND acted_at > :since AND acted_at < :until LIMIT :limit
) AS recipients

-- name: acquit
-- The addresses that bounces with one status stopped in a period accept email again.
UPDATE bounced_addresses SET state = 'restored'
WHERE state = 'bounced' AND status = :status AND bounced_at > :since AND bounced_at < :until

-- name: of_site
-- The statuses that were charged to the site since a moment, each with the time of its newest such bounce.
SELECT status, max((
    SELECT max(b.acted_at) FROM bounce_history b WHERE b.address_key = s.address_key AND b.seq = s.seq AND b.act <> 'site'
)) AS bounced_at
FROM (SELECT address_key, seq, status FROM bounce_history WHERE act = 'site' AND acted_at > :since) AS s GROUP BY status

-- name: stopped
SELECT no, address, status, bounced_at FROM bounced_addresses WHERE state = 'bounced' ORDER BY bounced_at DESC, no DESC

-- name: stopped_with_accounts
-- The stopped addresses, each with the open account that has it, if there is one.
SELECT a.account_id, b.bounced_at FROM bounced_addresses b
LEFT JOIN accounts a ON a.email_key = b.address_key AND a.state IN ('active', 'suspended')
WHERE b.state = 'bounced' ORDER BY b.bounced_at DESC, b.no DESC

-- name: get
SELECT address, state FROM bounced_addresses WHERE no = :no
