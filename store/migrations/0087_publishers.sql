-- The broker users that `pmp publishers add` made (rule 61). They may report for dispensers.
-- is_removed: the right has ended, but RabbitMQ may still have the user. The row goes when the user is deleted there.
CREATE TABLE publishers (
    name TEXT PRIMARY KEY,
    is_removed BIGINT NOT NULL
);
