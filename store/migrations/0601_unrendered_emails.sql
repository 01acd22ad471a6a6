-- Earlier releases held an email whose rendering raised an error, although no mail server had seen it. An error while sending
-- has the same reason, but such an email was in the state 'unknown' first.
UPDATE outbox SET state = 'refused'
WHERE state IN ('refused', 'unknown', 'held') AND state = 'held' AND unknowns = 0 AND reply LIKE 'not sent: %';
