-- name: count
-- Rule 29: A prescriber's open clinical alerts, as in lists.alerts, without those that cause no email.
SELECT prescriber, noticed_on, count(*) AS alerts, CAST(sum(is_doubtful) AS bigint) AS doubtful,
    CAST(sum(has_doubted_fill) AS bigint) AS with_doubted_fill, 0 AS unsent
FROM clinical_alerts
WHERE prescriber = :prescriber AND CASE WHEN continued_on > raised_on THEN continued_on ELSE raised_on END >= :raised_from
    AND viewed_on < noticed_on AND noticed_on || '' < :today AND is_quiet = 0
GROUP BY prescriber, noticed_on

-- name: renew_unsent
-- Rule 29: Makes a prescriber's ongoing alerts news again, if they are unread and their time for an email has passed without one.
UPDATE clinical_alerts SET noticed_on = :today
WHERE prescriber = :prescriber AND CASE WHEN continued_on > raised_on THEN continued_on ELSE raised_on END >= :raised_from
    AND noticed_on || '' <= :noticed_by AND last_on >= :today AND is_unsent = 1 AND is_quiet = 0 AND viewed_on < noticed_on

-- name: any_viewed
SELECT 1 AS found FROM clinical_alerts
WHERE prescriber = :prescriber AND CASE WHEN continued_on > raised_on THEN continued_on ELSE raised_on END >= :raised_from
    AND viewed_on >= noticed_on
LIMIT 1
