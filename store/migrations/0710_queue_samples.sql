-- The latest sample of each RabbitMQ queue. These are not rows of queue_marks, because earlier releases take that table's
-- minimum, and would never advance them after a rollback.
CREATE TABLE queue_samples (
    queue TEXT PRIMARY KEY,
    message_count BIGINT NOT NULL,
    watermark TEXT NOT NULL,
    sampled_at TEXT NOT NULL,
    sampled_since TEXT NOT NULL
);

-- The scheduled jobs whose last run left out a suspension or an expiration, because a queue had not passed its deadline.
CREATE TABLE postponements (
    sweep TEXT PRIMARY KEY,
    run_on TEXT NOT NULL,
    deadline_at TEXT NOT NULL
);
