-- name: add
INSERT INTO changed_drugs (ndc) VALUES (:ndc) ON CONFLICT (ndc) DO NOTHING

-- name: restart
UPDATE projections SET turn = turn + 1, resumes_at = '[0, ""]' WHERE name = 'changed_drugs'

-- name: position
SELECT turn, resumes_at FROM projections WHERE name = 'changed_drugs' AND EXISTS (SELECT 1 FROM changed_drugs)

-- name: advance
UPDATE projections SET resumes_at = :resumes_at WHERE name = 'changed_drugs' AND turn = :requests

-- name: clear
DELETE FROM changed_drugs

-- name: among
SELECT ndc FROM changed_drugs WHERE ndc {in texts :numbers}
