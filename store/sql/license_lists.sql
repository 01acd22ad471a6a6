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
ORDER BY credentials.lapses_on, credentials.no, held.account_id LIMIT :most OFFSET :skipped

-- name: awaiting postgres
SELECT held.account_id, credentials.lapses_on FROM credentials
JOIN held_credentials AS held
    ON held.credential = credentials.credential AND held.match_key = credentials.match_key
JOIN accounts ON accounts.account_id = held.account_id AND (accounts.state = 'active' AND accounts.role IN
    (SELECT jsonb_array_elements_text(CAST(:roles AS jsonb)))) IS TRUE
WHERE source <> 'message' AND (status = 'active_in_renewal' OR (status = 'active' AND listed_on < lapses_on))
    AND credentials.listed_on < :listed_before AND credentials.lapses_on <= :lapses_by
ORDER BY credentials.lapses_on, credentials.no, held.account_id LIMIT :most OFFSET :skipped

-- name: count_awaiting sqlite
SELECT count(*) AS number FROM (SELECT 1 AS one FROM credentials
JOIN held_credentials AS held
    ON held.credential = credentials.credential AND held.match_key = credentials.match_key
JOIN accounts ON accounts.account_id = held.account_id AND (accounts.state = 'active' AND accounts.role IN
    (SELECT value FROM json_each(:roles))) IS TRUE
WHERE source <> 'message' AND (status = 'active_in_renewal' OR (status = 'active' AND listed_on < lapses_on))
    AND credentials.listed_on < :listed_before AND credentials.lapses_on <= :lapses_by
LIMIT :most) AS awaiting

-- name: count_awaiting postgres
SELECT count(*) AS number FROM (SELECT 1 AS one FROM credentials
JOIN held_credentials AS held
    ON held.credential = credentials.credential AND held.match_key = credentials.match_key
JOIN accounts ON accounts.account_id = held.account_id AND (accounts.state = 'active' AND accounts.role IN
    (SELECT jsonb_array_elements_text(CAST(:roles AS jsonb)))) IS TRUE
WHERE source <> 'message' AND (status = 'active_in_renewal' OR (status = 'active' AND listed_on < lapses_on))
    AND credentials.listed_on < :listed_before AND credentials.lapses_on <= :lapses_by
LIMIT :most) AS awaiting
