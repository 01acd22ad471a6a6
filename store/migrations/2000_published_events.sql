-- The check of the subscribers counts the events of the last hour.
CREATE INDEX outbox_published_events ON outbox (due_at) WHERE channel = 'event' AND attempts > 0;
