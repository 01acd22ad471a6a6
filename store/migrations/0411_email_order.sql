-- Before the relay sends an email, it looks for earlier ones to the same address.
CREATE INDEX outbox_unsent_by_address ON outbox (lower(destination))
WHERE channel = 'mail' AND state IN ('due', 'claimed', 'handed_over', 'unknown');
