-- name: insert
INSERT INTO archived_batches (seq, extracted_at, created_at) VALUES (:seq, :extracted_at, :created_at)

-- name: next
SELECT seq FROM archived_batches WHERE extracted_at = :extracted_at AND created_at > :created_at ORDER BY created_at LIMIT 1

-- name: times
SELECT seq, extracted_at, created_at FROM archived_batches WHERE seq {in integers :seqs}
