-- The packages, products and labelers whose patients must be queued for a recount, and how far the search for them has come.
CREATE TABLE changed_drugs (ndc TEXT PRIMARY KEY);
INSERT INTO projections (name, passed_seq, resumes_at, numbers) VALUES ('changed_drugs', 0, '[0, ""]', '');
