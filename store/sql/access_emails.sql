-- name: to_address
-- Oldest first. The list of names is the condition of an index.
SELECT no, name, key, state, reply, unknowns, leased_by FROM outbox
WHERE destination = :destination AND channel = 'mail' AND name IN ('account.deactivated', 'account.reinstated',
    'account.revoked', 'account.suspended', 'credential.lapsed', 'delegate.access_rests', 'delegate.access_resumed')
ORDER BY no

-- name: causes
SELECT cause, until_on FROM suspensions WHERE account_id = :account_id AND ended_at IS NULL
