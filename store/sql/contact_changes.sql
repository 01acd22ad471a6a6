-- name: current_contacts
-- A dispenser keeps its key when its numbers change, so this does not search by number.
SELECT name, contact_email, further_contacts FROM dispensers WHERE dispenser = :dispenser

-- name: insert
INSERT INTO contact_changes (dispenser, added, removed, changed_by, changed_at)
VALUES (:dispenser, :added, :removed, :changed_by, :changed_at)

-- name: latest
SELECT added, removed, changed_by, changed_at FROM contact_changes WHERE dispenser = :dispenser ORDER BY no DESC LIMIT :limit

-- name: removed
SELECT removed FROM contact_changes WHERE removed <> '[]'
