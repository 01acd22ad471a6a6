-- name: progress
SELECT resumes_at, is_repair, is_finished FROM sign_search WHERE no = 1

-- name: advance
INSERT INTO sign_search (no, resumes_at, is_repair, is_finished) VALUES (1, :resumes_at, 0, :is_finished)
ON CONFLICT (no) DO UPDATE SET resumes_at = excluded.resumes_at, is_finished = excluded.is_finished

-- name: first_load
SELECT min(loaded_at) AS loaded_at FROM drugs

-- name: records
SELECT {fill_key}, state, received_on, product_id, ingredients, original, marks FROM dispensations WHERE {seq in span}
