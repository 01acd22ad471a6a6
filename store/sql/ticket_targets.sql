-- name: begin
-- Rule 71: A target starts.
INSERT INTO ticket_targets (ticket_no, period, what, category, begun_at, due_at, speaks_at)
VALUES (:ticket_no, :period, :what, :category, :begun_at, :due_at, :speaks_at)

-- name: end
-- Ends one target, or all if the name is empty. If it was missed and no notice was sent yet, the notice is still sent.
UPDATE ticket_targets SET ended_at = :ended_at, ended_by = :ended_by,
    speaks_at = CASE WHEN due_at <= :ended_at AND speaks_at IS NOT NULL THEN due_at END
WHERE ticket_no = :ticket_no AND ended_at IS NULL AND (:what = '' OR what = :what)

-- name: speaking
-- Notices to administrators that are due, oldest first.
SELECT p.no, p.ticket_no, p.period, p.what, p.category, p.due_at, p.speaks_at, t.number
FROM ticket_targets p JOIN tickets t ON t.no = p.ticket_no
WHERE p.speaks_at <= :now AND p.speaks_at >= :after_at AND (p.speaks_at > :after_at OR p.no > :after_no)
ORDER BY p.speaks_at, p.no LIMIT :limit

-- name: spoken
-- The notice is sent. Changes 0 rows if another process sent it.
UPDATE ticket_targets SET speaks_at = :next_at WHERE no = :no AND speaks_at = :speaks_at

-- name: past
-- Open targets that were missed, oldest first.
SELECT p.no, t.number, p.category, p.what, p.due_at FROM ticket_targets p JOIN tickets t ON t.no = p.ticket_no
WHERE p.ended_at IS NULL AND p.due_at <= :now AND (p.due_at > :after_due OR (p.due_at = :after_due AND p.no > :after_no))
ORDER BY p.due_at, p.no LIMIT :limit

-- name: open
-- One target of a ticket, unless it has ended.
SELECT 1 AS found FROM tickets t JOIN ticket_targets p ON p.ticket_no = t.no
WHERE t.number = :number AND p.period = :period AND p.what = :what AND p.ended_at IS NULL
