-- Rule 98: How far the records from before the first drug table have been read. store/dispensing/sign_search.py describes it.
CREATE TABLE sign_search (
    no BIGINT PRIMARY KEY,
    resumes_at TEXT NOT NULL,
    is_repair BIGINT NOT NULL,
    is_finished BIGINT NOT NULL
);

INSERT INTO sign_search (no, resumes_at, is_repair, is_finished) SELECT 1, '[0]', 1, 0 WHERE EXISTS (SELECT 1 FROM drugs);
