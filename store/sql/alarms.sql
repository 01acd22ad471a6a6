-- name: all
SELECT need FROM alarms ORDER BY need

-- name: begin
INSERT INTO alarms (need, since_at) VALUES (:need, :since_at) ON CONFLICT DO NOTHING

-- name: end
DELETE FROM alarms WHERE need = :need

-- name: one
-- The sources are NULL if an earlier release has sent the email, or the site is still starting.
SELECT since_at, (SELECT s.sources FROM alarm_sources s WHERE s.need = :need AND s.since_at = alarms.since_at) AS sources
FROM alarms WHERE need = :need

-- name: set_sources
INSERT INTO alarm_sources (need, since_at, sources) VALUES (:need, :since_at, :sources)
ON CONFLICT (need) DO UPDATE SET since_at = excluded.since_at, sources = excluded.sources
WHERE alarm_sources.since_at <> excluded.since_at OR alarm_sources.sources <> excluded.sources
