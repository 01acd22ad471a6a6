-- Urgent e-mails are found by their name, however many others are due.
CREATE INDEX outbox_due_by_name ON outbox (name, due_at) WHERE channel = 'mail' AND state = 'due';

-- The e-mails to an operator on call, in their order.
CREATE INDEX outbox_alerts ON outbox (destination, no) WHERE name = 'administrators.need';
