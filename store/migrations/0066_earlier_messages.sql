-- The last message that an earlier release received. Up to it, a secret may have the old sealing, and an answer may go to a queue
-- that RabbitMQ named. Later messages need PMP_LEGACY_PUBLISHERS for that, also if they wait or are replayed.
CREATE TABLE earlier_messages (
    last_seq BIGINT PRIMARY KEY
);

INSERT INTO earlier_messages (last_seq) SELECT seq FROM inbox ORDER BY seq DESC LIMIT 1;
