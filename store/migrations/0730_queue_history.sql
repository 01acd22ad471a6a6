-- The peaks of each queue in five-minute slots, for the console's charts. An empty queue name stands for all queues together.
CREATE TABLE queue_peaks (
    slot TEXT NOT NULL,
    queue TEXT NOT NULL,
    message_count BIGINT NOT NULL,
    peaked_at TEXT NOT NULL,
    wait_seconds BIGINT NOT NULL,
    PRIMARY KEY (slot, queue)
);
CREATE INDEX queue_peaks_by_queue ON queue_peaks (queue, slot);
