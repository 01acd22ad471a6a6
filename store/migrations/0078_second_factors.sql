-- The second factor of an account (rule 122). seed is encrypted to the sealing key key_id. last_step is the time step of the
-- last code that was accepted, and failures counts the wrong codes since. recovery_hashes has those of the unused recovery
-- codes, separated by spaces.
CREATE TABLE second_factors (
    account_id TEXT PRIMARY KEY,
    key_id TEXT NOT NULL,
    seed TEXT NOT NULL,
    last_step BIGINT NOT NULL,
    failures BIGINT NOT NULL,
    recovery_hashes TEXT NOT NULL,
    added_at TEXT NOT NULL
);
CREATE INDEX second_factors_by_key ON second_factors (key_id);
