-- Rule 26: Terms that were canceled before their effective date never apply.
CREATE TABLE terms_cancellations (
    version TEXT PRIMARY KEY,
    canceled_at TEXT NOT NULL
);
