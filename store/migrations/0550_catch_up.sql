-- Work on the history waits for today's work. store/reviews/catch_up.py describes its parts.
CREATE INDEX stale_patients_today ON stale_patients (patient_key) WHERE marks > 0;
UPDATE stale_patients SET marks = 0 WHERE since_on = '';

-- The dispensers whose patients must be queued for a recount. The fills through ``read_through_on`` are done.
CREATE TABLE dispenser_recounts (
    dispenser TEXT PRIMARY KEY,
    requests BIGINT NOT NULL,
    read_through_on TEXT NOT NULL
);

-- Migration 0450 moves the search for duplicates back to the first revision. What it has not read again since then gets a cursor
-- of its own, which ends at ``rebuild_to``, and the search continues with today's records. A search that is even further back
-- is reading the records for the first time. It stays there, because automatic merges need what it finds.
INSERT INTO projections (name, passed_seq, resumes_at, numbers, rebuild_to)
SELECT 'earlier_proposals', p.passed_seq, p.resumes_at, '',
    CASE WHEN t.rebuild_to IS NULL AND t.passed_seq > p.passed_seq
        AND p.passed_seq + 1 >= (SELECT min(superseded_by_seq) FROM dispensation_versions) THEN t.passed_seq END
FROM projections AS p CROSS JOIN projections AS t WHERE p.name = 'proposals' AND t.name = 'treatments';
UPDATE projections SET passed_seq = (SELECT rebuild_to FROM projections WHERE name = 'earlier_proposals'), resumes_at = '[0]'
WHERE name = 'proposals' AND (SELECT rebuild_to FROM projections WHERE name = 'earlier_proposals') IS NOT NULL;
