-- Earlier releases gave up a reminder about a password, reviews or open errors after a day without the mail server, and asked an
-- operator to decide about it. Such a reminder is outdated, so nothing is left to decide.
UPDATE outbox SET state = 'discarded'
WHERE state IN ('refused', 'unknown', 'held') AND state = 'refused' AND channel = 'mail'
    AND name IN ('account.password_expiring', 'review.due_digest', 'submission.error_reminder')
    AND (reply LIKE 'not sent: it is too late%' OR reply LIKE 'gave up after%');
