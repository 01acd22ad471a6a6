-- name: add
-- Adds to the numbers of five minutes.
INSERT INTO flow (slot, kind, outcome, number) VALUES (:slot, :kind, :outcome, :number)
ON CONFLICT (slot, kind, outcome) DO UPDATE SET number = flow.number + excluded.number

-- name: since
-- What went through since a moment, by five minutes, kind and outcome.
SELECT slot, kind, outcome, number FROM flow WHERE slot >= :since ORDER BY slot, kind, outcome

-- name: forget
DELETE FROM flow WHERE slot < :before

-- name: beat
-- A process says that it runs, and when it last consumed each queue.
INSERT INTO processes (machine, roles, version, started_at, seen_at, queues, stopped_at)
VALUES (:machine, :roles, :version, :started_at, :seen_at, :queues, :stopped_at)
ON CONFLICT (machine) DO UPDATE SET roles = excluded.roles, version = excluded.version, started_at = excluded.started_at,
    seen_at = excluded.seen_at, queues = excluded.queues, stopped_at = excluded.stopped_at

-- name: processes
-- The processes that wrote since a moment, the newest first.
SELECT machine, roles, version, started_at, seen_at, queues, stopped_at FROM processes WHERE seen_at >= :since
ORDER BY started_at DESC, machine

-- name: forget_processes
DELETE FROM processes WHERE seen_at < :before
