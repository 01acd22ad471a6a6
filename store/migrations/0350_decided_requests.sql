-- Investigators' requests are a tiny share of all searches. These indexes list the decided ones page by page (rule 114).
CREATE INDEX history_requests_decided ON history_requests (decided_at, no) WHERE decided_at IS NOT NULL;
CREATE INDEX history_requests_decided_by_case ON history_requests (upper(case_number), decided_at, no) WHERE decided_at IS NOT NULL;
CREATE INDEX history_requests_decided_by_requester ON history_requests (requester_id, decided_at, no) WHERE decided_at IS NOT NULL;
