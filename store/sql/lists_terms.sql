-- name: every
-- Rule 26: The versions of the terms, the one that takes effect last first.
SELECT effective_on || ' ' || published_at AS mark, version, effective_on, published_at, text, canceled_at
FROM terms LEFT JOIN terms_cancellations USING (version)
WHERE effective_on <= :after AND effective_on || ' ' || published_at < :after AND CAST(:only AS TEXT) IN ('', version)
ORDER BY effective_on DESC, published_at DESC, version DESC LIMIT :limit

-- name: in_force
SELECT effective_on || ' ' || published_at AS mark, version, effective_on, published_at, text, canceled_at
FROM terms LEFT JOIN terms_cancellations USING (version)
WHERE effective_on <= :today AND canceled_at IS NULL ORDER BY effective_on DESC, published_at DESC, version DESC LIMIT 1
