-- Rule 21: Who reported a credential's status: message, list or administrator.
ALTER TABLE credentials ADD COLUMN source TEXT NOT NULL DEFAULT 'message';
-- The date of the list or of the administrator's entry. It is empty for a message and for an undated list.
ALTER TABLE credentials ADD COLUMN listed_on TEXT NOT NULL DEFAULT '';

UPDATE credentials SET source = 'list', listed_on = CASE WHEN as_of < '1970-01-02' THEN '' ELSE substr(as_of, 1, 10) END
WHERE credential = 'csp' AND (as_of < '1970-01-02'
    OR EXISTS (SELECT 1 FROM inbox WHERE inbox.seq = credentials.seq AND kind IN ('import.licenses', 'credential.roster_received'))
    OR EXISTS (SELECT 1 FROM origins WHERE origins.seq = credentials.seq AND kind IN ('import.licenses', 'credential.roster_received')));
-- A list's expiration date is the last valid day, but it was stored as the first invalid one.
UPDATE credentials SET lapses_on =
{sqlite_only} date(lapses_on, '+1 day')
{postgres_only} to_char(CAST(lapses_on AS date) + 1, 'YYYY-MM-DD')
WHERE source = 'list' AND status = 'active' AND lapses_on < '9999-12-31';

CREATE INDEX credentials_listed ON credentials (source, listed_on);
CREATE INDEX credentials_awaiting_list ON credentials (lapses_on, no)
WHERE source <> 'message' AND (status = 'active_in_renewal' OR (status = 'active' AND listed_on < lapses_on));
