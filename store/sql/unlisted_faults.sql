-- name: insert
INSERT INTO unlisted_faults (seq, part, faults) VALUES (:seq, :part, :faults)

-- name: part
SELECT faults FROM unlisted_faults WHERE seq = :seq AND part = :part
