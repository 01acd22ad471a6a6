-- name: put
-- Replaces the status of a credential with one from a message, unless the stored one is newer.
INSERT INTO credentials (credential, number_key, status, lapses_on, as_of, holder_name, holder_email, holder_email_key, npi, seq)
VALUES (:credential, :number_key, :status, :lapses_on, :as_of, :holder_name, :holder_email, :holder_email_key, :npi, :seq)
ON CONFLICT (credential, number_key) DO UPDATE SET status = excluded.status, lapses_on = excluded.lapses_on,
    as_of = excluded.as_of, seq = excluded.seq, source = 'message', listed_on = '', hold = '', ended_sanction = '',
    first_listed_on = '',
    holder_name = CASE WHEN excluded.holder_name = '' THEN credentials.holder_name ELSE excluded.holder_name END,
    holder_email = CASE WHEN excluded.holder_email = '' THEN credentials.holder_email ELSE excluded.holder_email END,
    holder_email_key = CASE WHEN excluded.holder_email = '' THEN credentials.holder_email_key
        ELSE excluded.holder_email_key END,
    npi = CASE WHEN excluded.npi = '' THEN credentials.npi ELSE excluded.npi END
WHERE credentials.as_of <= excluded.as_of

-- name: put_listed
-- The same for a row of a license list. A renewal that an administrator recorded gives way only to a later list or a sanction.
INSERT INTO credentials (credential, number_key, status, lapses_on, as_of, holder_name, holder_email, holder_email_key, npi, seq,
    source, listed_on)
VALUES (:credential, :number_key, :status, :lapses_on, :as_of, :holder_name, :holder_email, :holder_email_key, :npi, :seq,
    'list', :listed_on)
ON CONFLICT (credential, number_key) DO UPDATE SET status = excluded.status, lapses_on = excluded.lapses_on,
    as_of = excluded.as_of, seq = excluded.seq, source = 'list', listed_on = excluded.listed_on, hold = '',
    message_as_of = CASE WHEN credentials.source = 'message' THEN credentials.as_of ELSE credentials.message_as_of END,
    first_listed_on = CASE WHEN credentials.status <> excluded.status THEN excluded.listed_on
        WHEN credentials.first_listed_on = '' THEN credentials.listed_on ELSE credentials.first_listed_on END,
    holder_name = CASE WHEN excluded.holder_name = '' THEN credentials.holder_name ELSE excluded.holder_name END,
    holder_email = CASE WHEN excluded.holder_email = '' THEN credentials.holder_email ELSE excluded.holder_email END,
    holder_email_key = CASE WHEN excluded.holder_email = '' THEN credentials.holder_email_key
        ELSE excluded.holder_email_key END,
    npi = CASE WHEN excluded.npi = '' THEN credentials.npi ELSE excluded.npi END
WHERE credentials.as_of <= excluded.as_of AND (credentials.source <> 'administrator'
    OR credentials.listed_on < excluded.listed_on OR excluded.status IN ('suspended', 'surrendered', 'revoked'))

-- name: renew
-- as_of stays, so that whatever the licensing system reports next is not too old. The condition stops a race with a sanction.
INSERT INTO credentials (credential, number_key, status, lapses_on, as_of, holder_name, holder_email, holder_email_key, npi, seq,
    source, listed_on)
VALUES ('csp', :number_key, 'active', :lapses_on, :as_of, '', '', '', '', :seq, 'administrator', :listed_on)
ON CONFLICT (credential, number_key) DO UPDATE SET status = 'active', lapses_on = excluded.lapses_on, seq = excluded.seq,
    source = 'administrator', listed_on = excluded.listed_on, hold = '',
    message_as_of = CASE WHEN credentials.source = 'message' THEN credentials.as_of ELSE credentials.message_as_of END
WHERE credentials.status NOT IN ('suspended', 'surrendered', 'revoked')

-- name: overrule
-- Replaces a status with a sanction from a message, although the message is older.
UPDATE credentials SET status = :status, lapses_on = :lapses_on, as_of = :as_of, seq = :seq, source = 'message', listed_on = '',
    hold = '', ended_sanction = '', first_listed_on = ''
WHERE credential = :credential AND match_key = :match_key

-- name: put_details
UPDATE credentials SET term_ends_on = :term_ends_on, active_as_of = :active_as_of
WHERE credential = :credential AND match_key = :match_key AND seq = :seq

-- name: note_listed
-- A list has the number, but the stored status stays. A row shows that a registration was active only until it expires.
UPDATE credentials SET last_listed_on = CASE WHEN last_listed_on < :listed_on THEN :listed_on ELSE last_listed_on END,
    active_as_of = CASE WHEN status IN ('active', 'active_in_renewal') AND lapses_on > :listed_on
        AND as_of < :active_as_of AND active_as_of < :active_as_of THEN :active_as_of ELSE active_as_of END,
    holder_name = coalesce(nullif(:holder_name, ''), holder_name), holder_email = coalesce(nullif(:holder_email, ''), holder_email),
    holder_email_key = coalesce(nullif(:holder_email_key, ''), holder_email_key), npi = coalesce(nullif(:npi, ''), npi)
WHERE credential = 'csp' AND match_key = :match_key

-- name: stored
SELECT match_key, number_key, status, lapses_on, as_of, holder_name, holder_email, npi, source, listed_on, hold, ended_sanction,
    message_as_of, term_ends_on, active_as_of, seq
FROM credentials WHERE credential = :credential AND match_key = :match_key

-- name: lock sqlite
SELECT match_key, number_key, status, lapses_on, as_of, holder_name, holder_email, npi, source, listed_on, hold, ended_sanction,
    message_as_of, term_ends_on, active_as_of, seq
FROM credentials WHERE match_key IN (SELECT value FROM json_each(:match_keys)) AND (credential = :credential) IS TRUE

-- name: lock postgres
SELECT match_key, number_key, status, lapses_on, as_of, holder_name, holder_email, npi, source, listed_on, hold, ended_sanction,
    message_as_of, term_ends_on, active_as_of, seq
FROM credentials
WHERE match_key = ANY (ARRAY(SELECT jsonb_array_elements_text(CAST(:match_keys AS jsonb)))) AND credential = :credential
FOR UPDATE

-- name: csp
SELECT number_key, status, lapses_on, as_of, holder_name, holder_email, npi, source, listed_on, term_ends_on, active_as_of
FROM credentials WHERE credential = 'csp' AND match_key = :match_key

-- name: stored_forms
-- How the numbers with these keys were first written.
SELECT credential, match_key, number_key FROM credentials
WHERE match_key {in texts :match_keys}

-- name: hold_number
-- From now on, the account has the credential with this number.
INSERT INTO held_credentials (account_id, credential, number_key) VALUES (:account_id, :credential, :number_key)
ON CONFLICT (account_id, credential) DO UPDATE SET number_key = excluded.number_key,
    scope = CASE WHEN held_credentials.number_key = excluded.number_key THEN held_credentials.scope ELSE '' END,
    rejected_seq = CASE WHEN held_credentials.number_key = excluded.number_key THEN held_credentials.rejected_seq ELSE 0 END

-- name: sanctioned
-- A row on hold has not ended its sanction yet.
SELECT held.credential FROM held_credentials AS held
JOIN credentials ON credentials.credential = held.credential || held.scope AND credentials.match_key = held.match_key
WHERE held.account_id = :account_id
    AND (status IN ('suspended', 'surrendered', 'revoked') OR (hold <> '' AND ended_sanction <> '')) IS TRUE

-- name: held_number
SELECT number_key, match_key, scope, confirmed_as_of FROM held_credentials WHERE account_id = :account_id AND credential = :credential

-- name: confirm_number
UPDATE held_credentials SET confirmed_as_of = :as_of
WHERE account_id = :account_id AND credential = :credential AND confirmed_as_of < :as_of

-- name: held_by
-- The credentials of an account that the licensing system knows.
SELECT held.credential, credentials.lapses_on, credentials.status, credentials.source, credentials.listed_on, credentials.hold
FROM held_credentials AS held
JOIN credentials ON credentials.credential = held.credential || held.scope AND credentials.match_key = held.match_key
WHERE held.account_id = :account_id ORDER BY held.credential

-- name: lapsed_unnoticed
-- Rule 21: Credentials that are no longer valid and have not suspended their account, page by page.
-- IS TRUE keeps SQLite from starting at the index by state, which would read all accounts for each page.
SELECT credentials.no, credentials.lapses_on, credentials.status, credentials.source, credentials.listed_on, held.account_id,
    held.credential, credentials.hold
FROM credentials
JOIN held_credentials AS held
    ON held.credential || held.scope = credentials.credential AND held.match_key = credentials.match_key
JOIN accounts ON accounts.account_id = held.account_id AND (accounts.state IN ('active', 'suspended')) IS TRUE
WHERE credentials.lapses_on <= :today AND credentials.lapses_on >= :after_date
    AND (credentials.lapses_on > :after_date OR (credentials.lapses_on = :after_date AND (credentials.no > :after_no
        OR (credentials.no = :after_no AND held.account_id > :after_account))))
    AND NOT EXISTS (SELECT 1 FROM suspensions WHERE suspensions.account_id = held.account_id
        AND suspensions.cause = 'credential:' || held.credential AND suspensions.ended_at IS NULL)
ORDER BY credentials.lapses_on, credentials.no, held.account_id LIMIT :limit

-- name: told_by
-- The accounts whose credentials one message changed, page by page.
SELECT credentials.no, credentials.lapses_on, credentials.status, credentials.source, credentials.listed_on, held.account_id,
    held.credential, credentials.hold
FROM credentials
JOIN held_credentials AS held
    ON held.credential || held.scope = credentials.credential AND held.match_key = credentials.match_key
JOIN accounts ON accounts.account_id = held.account_id AND accounts.state IN ('active', 'suspended')
WHERE credentials.seq = :seq
    AND (credentials.no > :after_no OR (credentials.no = :after_no AND held.account_id > :after_account))
ORDER BY credentials.no, held.account_id LIMIT :limit

-- name: lapsing_on
-- Rule 21: Who gets a warning: the holders of credentials that end on a day, page by page.
SELECT credentials.no, held.account_id, held.credential, accounts.email, accounts.role, accounts.first_name,
    accounts.last_name, credentials.source, credentials.listed_on
FROM credentials
JOIN held_credentials AS held
    ON held.credential || held.scope = credentials.credential AND held.match_key = credentials.match_key
JOIN accounts ON accounts.account_id = held.account_id AND accounts.state IN ('active', 'suspended')
WHERE credentials.lapses_on = :lapses_on
    AND (credentials.no > :after_no OR (credentials.no = :after_no AND held.account_id > :after_account))
ORDER BY credentials.no, held.account_id LIMIT :limit

-- name: unregistered
-- Rule 5: Holders of a valid CSP registration without an account or an open registration, page by page.
SELECT number_key, holder_name, holder_email, npi, invited_on, invitation_count FROM credentials
WHERE credential = 'csp' AND (lapses_on > :today OR status = 'active_in_renewal') AND number_key > :after_number
    AND NOT EXISTS (SELECT 1 FROM held_credentials AS held
        JOIN accounts ON accounts.account_id = held.account_id AND accounts.state IN ('active', 'suspended')
        WHERE held.credential = 'csp' AND held.match_key = credentials.match_key)
    AND NOT EXISTS (SELECT 1 FROM accounts
        WHERE accounts.email_key = credentials.holder_email_key AND accounts.state IN ('active', 'suspended'))
    AND NOT EXISTS (SELECT 1 FROM registrations
        WHERE registrations.email_key = credentials.holder_email_key AND registrations.state NOT IN
        ('approved', 'rejected', 'withdrawn', 'expired'))
ORDER BY number_key LIMIT :limit

-- name: applied_for
-- The CSP numbers on open registrations, as the applicants wrote them.
SELECT CAST(applicant AS {json}) ->> 'csp_number' AS number FROM registrations WHERE decided_at IS NULL

-- name: invited
UPDATE credentials SET invited_on = :invited_on, invitation_count = invitation_count + 1
WHERE credential = 'csp' AND number_key = :number_key AND invited_on <> :invited_on

-- name: count_suspended_since
-- The number of rows of "suspended_since".
SELECT count(*) AS number FROM suspensions
WHERE ended_at IS NULL AND cause LIKE 'credential:%' AND since_at >= :moment
    AND (SELECT state FROM accounts WHERE accounts.account_id = suspensions.account_id) = 'suspended'

-- name: suspended_since
-- Open accounts that were suspended since a moment because of a credential, and still are, page by page.
SELECT no, account_id, cause, (
    SELECT status FROM held_credentials AS held
    JOIN credentials ON credentials.credential = held.credential || held.scope AND credentials.match_key = held.match_key
    WHERE held.account_id = suspensions.account_id AND 'credential:' || held.credential = cause
        AND (status IN ('suspended', 'surrendered', 'revoked')) IS TRUE) AS sanction
FROM suspensions
WHERE ended_at IS NULL AND cause LIKE 'credential:%' AND since_at >= :moment AND no > :after_no
    AND (SELECT state FROM accounts WHERE accounts.account_id = suspensions.account_id) = 'suspended'
ORDER BY no LIMIT :limit

-- name: holdings
SELECT held.account_id, accounts.state, accounts.role, held.scope, (SELECT c.as_of FROM credentials AS c
    WHERE c.credential = held.credential || held.scope AND c.match_key = held.match_key) AS as_of
FROM held_credentials AS held JOIN accounts ON accounts.account_id = held.account_id
WHERE held.credential || '' = :credential AND (held.account_id = :account_id OR held.match_key = :match_key)
