-- Users read the alerts that they posted (rule 28).
CREATE INDEX patient_alerts_by_author ON patient_alerts (author_id, no);
