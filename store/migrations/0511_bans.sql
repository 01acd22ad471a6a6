-- The task "Access to verify" reads all sanctions, and the history's entries about numbers (rule 21).
CREATE INDEX credentials_sanctioned ON credentials (status) WHERE status IN ('suspended', 'surrendered', 'revoked');
CREATE INDEX account_history_numbers ON account_history (what) WHERE what IN ('number', 'other_number', 'change_approved');
