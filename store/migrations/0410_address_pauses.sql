-- A suppression is a pause. failed_at is the address's newest failure, and resumes_at is the end of the pause that follows it.
-- The relay sets resumes_at for the addresses that earlier releases suppressed.
ALTER TABLE bounced_addresses ADD COLUMN failed_at TEXT;
ALTER TABLE bounced_addresses ADD COLUMN resumes_at TEXT;
UPDATE bounced_addresses SET failed_at = (
    SELECT max(h.acted_at) FROM bounce_history h
    WHERE h.address_key = bounced_addresses.address_key AND h.act IN ('permanent', 'transient', 'repeated')
        AND h.acted_at >= bounced_addresses.bounced_at
) WHERE state = 'bounced';

-- is_blocked is 1 for an address's first failure in a block (store/messaging/mail_blocks.py), until that block ends.
ALTER TABLE mail_failures ADD COLUMN is_blocked BIGINT NOT NULL DEFAULT 0;
CREATE INDEX mail_failures_blocked ON mail_failures (status) WHERE is_blocked = 1;
