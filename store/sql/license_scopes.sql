-- name: list
-- The statuses that belong to one holder of a license number, the newest first.
SELECT credential, status FROM credentials WHERE match_key = :match_key AND (credential LIKE 'license:%') IS TRUE
ORDER BY as_of DESC, no DESC

-- name: holders
SELECT held.account_id, held.scope, accounts.state FROM held_credentials AS held
JOIN accounts ON accounts.account_id = held.account_id
WHERE held.match_key = :match_key AND held.credential = 'license'

-- name: follow
-- From now on, the status of the account's license is the one in this scope, if there is one for its number.
UPDATE held_credentials SET scope = :scope
WHERE account_id = :account_id AND credential = 'license' AND scope = '' AND EXISTS (SELECT 1 FROM credentials
    WHERE credentials.match_key = held_credentials.match_key AND credentials.credential = 'license' || CAST(:scope AS TEXT))
