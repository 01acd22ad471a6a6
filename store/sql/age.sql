-- name: has_table sqlite
-- Returns a row if the table exists.
SELECT name FROM sqlite_master WHERE type = 'table' AND name = :name

-- name: has_table postgres
SELECT 1 AS found WHERE to_regclass(CAST(:name AS text)) IS NOT NULL

-- name: migrations
-- The migrations that were applied.
SELECT name FROM migrations

-- name: oldest_release
-- The oldest release that can use the store.
SELECT version FROM oldest_release

-- name: set_oldest_release
UPDATE oldest_release SET version = :version

-- name: other_releases
SELECT machine, version FROM processes
WHERE version <> :version AND stopped_at IS NULL AND seen_at >= :since AND seen_at <= :until ORDER BY machine
