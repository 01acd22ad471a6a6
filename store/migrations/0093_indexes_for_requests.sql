-- A prescriber's own fills (rule 102). Only the projection writes this table, so storing a record does not pay for the index.
-- The month comes first, which keeps new entries close together. The condition keeps other queries from choosing the index.
-- A large PostgreSQL site can build it before the upgrade: see docs/operations/upgrade.md.
CREATE INDEX IF NOT EXISTS patient_records_by_prescriber ON patient_records (month, prescriber) WHERE prescriber <> '';

-- Each refused query counts the earlier ones of its user (rule 116).
CREATE INDEX refused_queries_by_requester ON refused_queries (requester_id, asked_at);

-- The lists of accounts, registrations and alerts, in the order of their pages.
CREATE INDEX accounts_in_order ON accounts (state, no);
CREATE INDEX registration_questions_by_registration ON registration_questions (registration_id, no);
CREATE INDEX registrations_in_order ON registrations ((state_since || ' ' || registration_id));
CREATE INDEX registrations_in_order_by_state ON registrations (state, (state_since || ' ' || registration_id));
CREATE INDEX registrations_pending_in_order ON registrations ((state_since || ' ' || registration_id)) WHERE decided_at IS NULL;
CREATE INDEX patient_alerts_in_order ON patient_alerts (state, no);
