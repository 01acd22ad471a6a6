-- The addresses of pharmacies' contacts from which an account has moved away (rule 61). A row is open until that is settled.
-- moved_at is NULL for a move before release 0.9.0. Such a mailbox keeps the access that it had.
CREATE TABLE vacated_contacts (
    address_key TEXT PRIMARY KEY,
    moved_at TEXT,
    is_open BIGINT NOT NULL DEFAULT 1
);

-- What an administrator knew about each current or former holder of a contact's address when confirming that contact.
CREATE TABLE contact_confirmations (
    address_key TEXT NOT NULL,
    account_id TEXT NOT NULL,
    situation TEXT NOT NULL,
    PRIMARY KEY (address_key, account_id)
);

INSERT INTO vacated_contacts (address_key)
SELECT email_key FROM (
    SELECT r.email_key FROM registrations AS r JOIN accounts AS a ON a.account_id = r.registration_id
    UNION SELECT lower(new_email) FROM address_changes WHERE state = 'used'
    EXCEPT SELECT email_key FROM accounts
) AS vacated
WHERE email_key IN (SELECT lower(contact_email) FROM dispensers UNION SELECT address_key FROM further_contacts);
