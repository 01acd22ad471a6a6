-- The message that approved a new role. It orders the change among the user's requests for reports (rule 97).
ALTER TABLE change_requests ADD COLUMN decided_seq BIGINT;
