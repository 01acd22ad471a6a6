-- name: newest
SELECT listed_on FROM credentials WHERE source = 'list' ORDER BY listed_on DESC LIMIT 1

-- name: awaiting sqlite
-- Rule 21: Active accounts whose registration needs a newer list. The first line of the condition is that of an index.
SELECT held.account_id, credentials.lapses_on FROM credentials
JOIN held_credentials AS held
    ON held.credential = credentials.credential AND held.match_key = credentials.match_key
JOIN accounts ON accounts.account_id = held.account_id AND (accounts.state = 'active' AND accounts.role IN
    (SELECT value FROM json_each(:roles))) IS TRUE
WHERE source <> 'message' AND (status = 'active_in_renewal' OR (status = 'active' AND listed_on < lapses_on))
    AND credentials.listed_on < :listed_before AND credentials.lapses_on <= :lapses_by
ORDER BY credentials.lapses_on, credentials.no, held.account_id LIMIT :limit OFFSET :skipped

-- name: awaiting postgres
SELECT held.account_id, credentials.lapses_on FROM credentials
JOIN held_credentials AS held
    ON held.credential = credentials.credential AND held.match_key = credentials.match_key
JOIN accounts ON accounts.account_id = held.account_id AND (accounts.state = 'active' AND accounts.role IN
    (SELECT jsonb_array_elements_text(CAST(:roles AS jsonb)))) IS TRUE
WHERE source <> 'message' AND (status = 'active_in_renewal' OR (status = 'active' AND listed_on < lapses_on))
    AND credentials.listed_on < :listed_before AND credentials.lapses_on <= :lapses_by
ORDER BY credentials.lapses_on, credentials.no, held.account_id LIMIT :limit OFFSET :skipped

-- name: count_awaiting sqlite
SELECT count(*) AS number FROM (SELECT 1 AS one FROM credentials
JOIN held_credentials AS held
    ON held.credential = credentials.credential AND held.match_key = credentials.match_key
JOIN accounts ON accounts.account_id = held.account_id AND (accounts.state = 'active' AND accounts.role IN
    (SELECT value FROM json_each(:roles))) IS TRUE
WHERE source <> 'message' AND (status = 'active_in_renewal' OR (status = 'active' AND listed_on < lapses_on))
    AND credentials.listed_on < :listed_before AND credentials.lapses_on <= :lapses_by
LIMIT :limit) AS awaiting

-- name: count_awaiting postgres
SELECT count(*) AS number FROM (SELECT 1 AS one FROM credentials
JOIN held_credentials AS held
    ON held.credential = credentials.credential AND held.match_key = credentials.match_key
JOIN accounts ON accounts.account_id = held.account_id AND (accounts.state = 'active' AND accounts.role IN
    (SELECT jsonb_array_elements_text(CAST(:roles AS jsonb)))) IS TRUE
WHERE source <> 'message' AND (status = 'active_in_renewal' OR (status = 'active' AND listed_on < lapses_on))
    AND credentials.listed_on < :listed_before AND credentials.lapses_on <= :lapses_by
LIMIT :limit) AS awaiting

-- name: count_suspended
-- Accounts that are suspended for an expiration which no list has confirmed, as release 0.6.0 suspended them.
SELECT count(*) AS number FROM (SELECT 1 AS one FROM credentials
JOIN held_credentials AS held
    ON held.credential = credentials.credential AND held.match_key = credentials.match_key
JOIN accounts ON accounts.account_id = held.account_id AND (accounts.state = 'suspended') IS TRUE
WHERE source <> 'message' AND (status = 'active_in_renewal' OR (status = 'active' AND listed_on < lapses_on))
    AND credentials.lapses_on > :lapses_after AND credentials.lapses_on <= :lapses_by
    AND EXISTS (SELECT 1 FROM suspensions WHERE suspensions.account_id = held.account_id
        AND suspensions.cause = 'credential:csp' AND suspensions.ended_at IS NULL)
LIMIT :limit) AS suspended

-- name: count_active
-- Active accounts by role. Unless since is empty, only those whose registration a list or message has reported since that day.
-- Here and below, IS TRUE keeps the database from looking up a registration by its kind instead of its number.
SELECT role, count(*) AS number FROM accounts
WHERE state = 'active' AND (:since = '' OR (SELECT credentials.listed_on >= :since OR credentials.as_of >= :since
        OR credentials.last_listed_on >= :since
    FROM held_credentials AS held
    JOIN credentials ON credentials.credential = held.credential AND credentials.match_key = held.match_key
    WHERE held.account_id = accounts.account_id AND (held.credential = 'csp') IS TRUE))
GROUP BY role

-- name: doubtful
-- Active accounts whose registration nobody has reported since a day, or is in renewal or held, or had its last row rejected.
SELECT accounts.account_id, role, approved_at, status, lapses_on, as_of, source, listed_on, first_listed_on, hold,
    last_listed_on, CASE WHEN nullif(rejected_seq, 0) >= coalesce(credentials.seq, 0) THEN rejected_status END AS rejected_status
FROM accounts
JOIN held_credentials AS held ON held.account_id = accounts.account_id AND (held.credential = 'csp') IS TRUE
LEFT JOIN credentials ON credentials.credential = held.credential AND credentials.match_key = held.match_key
WHERE accounts.state = 'active' AND (coalesce(listed_on, '') < :since AND coalesce(as_of, '') < :since
    AND coalesce(last_listed_on, '') < :since OR status = 'active_in_renewal' OR hold = 'held'
    OR nullif(rejected_seq, 0) >= coalesce(credentials.seq, 0))
ORDER BY accounts.account_id

-- name: of_accounts
SELECT accounts.account_id, role, approved_at, status, lapses_on, as_of, source, listed_on, first_listed_on, hold,
    last_listed_on, CASE WHEN nullif(rejected_seq, 0) >= coalesce(credentials.seq, 0) THEN rejected_status END AS rejected_status
FROM accounts
JOIN held_credentials AS held ON held.account_id = accounts.account_id AND (held.credential = 'csp') IS TRUE
LEFT JOIN credentials ON credentials.credential = held.credential AND credentials.match_key = held.match_key
WHERE accounts.account_id {in texts :account_ids}
    AND (accounts.state = 'active') IS TRUE
ORDER BY accounts.account_id

-- name: reject
UPDATE held_credentials SET rejected_status = :rejected_status, rejected_seq = :seq
WHERE match_key = :match_key AND credential = 'csp' AND rejected_seq < :seq
