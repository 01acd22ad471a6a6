-- name: put
INSERT INTO unauthorized_submissions (dispenser, sender, rejected_on) VALUES (:dispenser, :sender, :rejected_on)
ON CONFLICT (dispenser, sender) DO UPDATE SET rejected_on = excluded.rejected_on
WHERE unauthorized_submissions.rejected_on < excluded.rejected_on

-- name: since
-- Senders that have been authorized in the meantime are left out.
SELECT u.dispenser, u.sender, u.rejected_on FROM unauthorized_submissions AS u
WHERE u.rejected_on >= :since
    AND (SELECT count(*) FROM dispenser_submitters AS s WHERE s.sender = u.sender AND s.dispenser = u.dispenser) = 0
ORDER BY u.rejected_on, u.dispenser, u.sender
