-- SQLite uses the index of the rows on hold only if a query repeats its condition, hold <> ''.

-- name: put
UPDATE credentials SET hold = :hold, hold_at = :hold_at, ended_sanction = :ended_sanction
WHERE credential = 'csp' AND match_key = :match_key AND source = 'list' AND status NOT IN ('suspended', 'surrendered', 'revoked')

-- name: pending
SELECT min(listed_on) AS listed_on, max(hold_at) AS hold_at FROM credentials WHERE hold <> '' AND hold = 'pending'

-- name: hold_pending
UPDATE credentials SET hold = 'held' WHERE hold <> '' AND hold = 'pending' AND hold_at <= :hold_at

-- name: count_accounts
-- IS TRUE keeps the database from starting at the accounts.
SELECT hold, count(*) AS number FROM credentials
JOIN held_credentials AS held ON held.credential = credentials.credential AND held.match_key = credentials.match_key
JOIN accounts ON accounts.account_id = held.account_id
    AND (accounts.state = 'active' OR (accounts.state = 'suspended' AND ended_sanction <> '')) IS TRUE
WHERE hold <> '' AND hold IN ('pending', 'held') AND (listed_on >= :since) IS TRUE GROUP BY hold

-- name: count_pending_ends
SELECT count(*) AS number FROM credentials WHERE hold <> '' AND hold = 'pending' AND (ended_sanction <> '') IS TRUE

-- name: keys
SELECT no, match_key FROM credentials WHERE hold <> '' AND hold = :hold AND no > :after_no ORDER BY no LIMIT :limit

-- name: move
UPDATE credentials SET hold = :new_hold
WHERE credential = 'csp' AND match_key = :match_key AND hold = :hold AND hold_at <= :hold_at

-- name: open_accounts
SELECT held.account_id FROM held_credentials AS held
JOIN accounts ON accounts.account_id = held.account_id AND (accounts.state IN ('active', 'suspended')) IS TRUE
WHERE held.credential = 'csp' AND held.match_key = :match_key ORDER BY held.account_id

-- name: end_sanction
UPDATE credentials SET ended_sanction = :ended_sanction, sanction_ended_at = :sanction_ended_at
WHERE credential = 'csp' AND match_key = :match_key

-- name: ended_sanctions
SELECT held.account_id, ended_sanction, sanction_ended_at FROM credentials
JOIN held_credentials AS held ON held.credential = credentials.credential AND held.match_key = credentials.match_key
JOIN accounts ON accounts.account_id = held.account_id AND (accounts.state IN ('active', 'suspended')) IS TRUE
WHERE ended_sanction <> '' AND sanction_ended_at > :since AND hold = '' AND status IN ('active', 'active_in_renewal')
ORDER BY sanction_ended_at, held.account_id
