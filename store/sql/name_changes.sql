-- name: unconfirmed
-- Rule 22: The open accounts whose name differs from the approved form, if the user changed it between two moments.
SELECT h.account_id, max(h.changed_at) AS changed_at FROM account_history h
WHERE h.actor = 'user' AND h.changed_at >= :since AND h.changed_at < :until AND h.what = 'profile'
    AND (h.reason LIKE '%first_name%' OR h.reason LIKE '%last_name%')
    AND (SELECT a.state IN ('active', 'suspended') AND (a.first_name <> r.first_name OR a.last_name <> r.last_name)
        FROM accounts a JOIN registrations r ON r.registration_id = a.account_id WHERE a.account_id = h.account_id)
GROUP BY h.account_id ORDER BY max(h.changed_at), h.account_id
