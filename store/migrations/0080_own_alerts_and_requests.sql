-- Users read the alerts that they posted (rule 28).
CREATE INDEX patient_alerts_by_author ON patient_alerts (author_id, no);

-- Users read their requests for histories, the newest first (rule 114).
CREATE INDEX history_requests_of_requester ON history_requests (requester_id, no);
CREATE INDEX history_requests_of_supervisor ON history_requests (on_behalf_of, no) WHERE on_behalf_of <> '';
