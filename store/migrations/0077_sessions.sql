-- The sessions of portals (rule 120). session_hash is the SHA-256 of a secret that only the browser has.
-- holder is account, applicant, link, or code while the second factor is missing. holder_id is empty for a link.
CREATE TABLE sessions (
    session_hash TEXT PRIMARY KEY,
    holder TEXT NOT NULL,
    holder_id TEXT NOT NULL,
    address TEXT NOT NULL,
    seen_at TEXT NOT NULL,
    ends_at TEXT NOT NULL
);
CREATE INDEX sessions_by_holder ON sessions (holder_id);
CREATE INDEX sessions_by_end ON sessions (ends_at);

-- One-time links for people who cannot sign in (rule 121). A used or replaced link stays, because it counts toward the limit.
CREATE TABLE entry_links (
    link_id TEXT PRIMARY KEY,
    address_key TEXT NOT NULL,
    secret_hash TEXT NOT NULL,
    state TEXT NOT NULL,
    requested_at TEXT NOT NULL,
    expires_at TEXT NOT NULL
);
CREATE INDEX entry_links_by_address ON entry_links (address_key, requested_at);
CREATE INDEX entry_links_by_age ON entry_links (requested_at);
