-- name: locked_until
SELECT locked_until FROM login_failures WHERE address_key = :address_key

-- name: of_address
-- No other transaction can count a failure of this address until this one ends.
SELECT failures, locked_until, locks FROM login_failures WHERE address_key = :address_key {for_update}

-- name: failed
-- Rule 37: Counts one more failure. Old failures are forgotten. While the address is locked, none is counted.
INSERT INTO login_failures (address_key, failures, failing_since, locked_until) VALUES (:address_key, 1, :now, '')
ON CONFLICT (address_key) DO UPDATE SET
    failures = CASE WHEN login_failures.locked_until > :now THEN login_failures.failures
        WHEN login_failures.failing_since > :counts_from THEN login_failures.failures + 1 ELSE 1 END,
    failing_since = CASE WHEN login_failures.failing_since > :counts_from THEN login_failures.failing_since
        ELSE excluded.failing_since END
RETURNING failures, locked_until, locks

-- name: lock
-- Locks the address and sets its failures to 0.
UPDATE login_failures SET locked_until = :locked_until, failures = 0, locks = locks + 1 WHERE address_key = :address_key

-- name: forget
DELETE FROM login_failures WHERE address_key = :address_key

-- name: forget_before sqlite
-- Deletes failures that no longer count.
DELETE FROM login_failures WHERE address_key IN (
    SELECT address_key FROM login_failures WHERE locked_until = '' AND failing_since < :moment
    UNION ALL
    SELECT address_key FROM login_failures WHERE locked_until > '' AND locked_until < :locked_before AND failing_since < :moment
    LIMIT :limit)

-- name: forget_before postgres
DELETE FROM login_failures WHERE address_key = ANY (ARRAY(
    SELECT address_key FROM login_failures WHERE locked_until = '' AND failing_since < :moment
    UNION ALL
    SELECT address_key FROM login_failures WHERE locked_until > '' AND locked_until < :locked_before AND failing_since < :moment
    LIMIT :limit))
