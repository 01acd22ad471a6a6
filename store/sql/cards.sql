-- name: put
-- Replaces what is known about a card, unless that is newer.
INSERT INTO cards (card, holder, valid_until, as_of) VALUES (:card, :holder, :valid_until, :as_of)
ON CONFLICT (card) DO UPDATE SET holder = excluded.holder, valid_until = excluded.valid_until, as_of = excluded.as_of
WHERE cards.as_of <= excluded.as_of

-- name: valid
-- Rule 101: Whether a card of this holder is valid today.
SELECT card FROM cards WHERE card = :card AND holder = :holder AND valid_until >= :today

-- name: any
SELECT card FROM cards WHERE card > '' ORDER BY card LIMIT 1
