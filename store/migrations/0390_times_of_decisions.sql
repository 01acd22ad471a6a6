-- When a decision was sent, because a message that RabbitMQ delivers again has no earlier inbox number (rule 20).
ALTER TABLE decisions ADD COLUMN sent_by TEXT;
