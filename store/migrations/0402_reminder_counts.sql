-- Rule 12: How often the requester and the supervisor have been reminded in the present wait.
ALTER TABLE waits ADD COLUMN requester_count BIGINT NOT NULL DEFAULT 0;
ALTER TABLE waits ADD COLUMN supervisor_count BIGINT NOT NULL DEFAULT 0;
