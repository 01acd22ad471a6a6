-- An email that was refused because of the recipient's mailbox has a reply that begins with "undeliverable: ". It needs no operator.
UPDATE outbox SET reply = 'undeliverable: earlier emails to this address bounced'
WHERE state IN ('refused', 'unknown', 'held') AND state = 'refused' AND reply = 'not sent: earlier emails to this address bounced';
CREATE INDEX outbox_undeliverable ON outbox (settled_at) WHERE state = 'refused' AND reply LIKE 'undeliverable: %';
CREATE INDEX outbox_undecided ON outbox (no)
WHERE state IN ('refused', 'unknown', 'held') AND coalesce(reply, '') NOT LIKE 'undeliverable: %';

-- Bounces are compared with the number of emails that were sent in the same period.
CREATE INDEX outbox_sent_by_time ON outbox (settled_at) WHERE channel = 'mail' AND state = 'sent';

-- Permanent bounces can now form a wave too. bounce_history also gets the act "repeated", for a bounce that is part of no wave.
DROP INDEX bounce_history_by_status;
CREATE INDEX bounce_history_by_status ON bounce_history (status, acted_at) WHERE act IN ('permanent', 'transient');
