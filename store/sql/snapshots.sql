-- name: page_end
-- The message of the last record on the page. Returns no row if there are fewer records.
SELECT seq FROM dispensations WHERE seq > :after_seq AND seq < :before_seq ORDER BY seq LIMIT 1 OFFSET :page_rows

-- name: imported
-- Counts the imported fills of a page by what a comparison asks. Only the time of an extract begins with a zero.
SELECT dispenser, filled_on, state, said_at, seq, confirmed_at, confirmed_seq, count(*) AS fills FROM dispensations
WHERE seq > :after_seq AND seq <= :to_seq AND filled_on >= :first_on AND filled_on <= :last_on AND said_at LIKE '0%'
  AND marks <> 'moved'
GROUP BY dispenser, filled_on, state, said_at, seq, confirmed_at, confirmed_seq

-- name: older
-- The first active fills of a page that no extract of this time or later has contained.
SELECT {fill_key}, seq FROM dispensations
WHERE seq > :after_seq AND seq <= :to_seq AND filled_on >= :first_on AND filled_on <= :last_on AND said_at LIKE '0%'
  AND state = 'active' AND said_at < :said_at AND confirmed_at < :said_at
ORDER BY seq LIMIT :limit

-- name: add_extract
INSERT INTO extracts (said_at) VALUES (:said_at) ON CONFLICT (said_at) DO NOTHING

-- name: newest_extract
SELECT said_at FROM extracts ORDER BY said_at DESC LIMIT 1

-- name: put_run
INSERT INTO extract_runs (said_at, run, rejected_rows) VALUES (:said_at, :run, :rejected_rows)
ON CONFLICT (said_at, run) DO UPDATE SET rejected_rows = excluded.rejected_rows

-- name: runs
SELECT rejected_rows FROM extract_runs WHERE said_at = :said_at
