-- Whether a worker saw messages in the queue while it was paused. Reports then say that records are missing.
ALTER TABLE queue_marks ADD COLUMN is_held INTEGER NOT NULL DEFAULT 0;
