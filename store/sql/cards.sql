-- name: put
-- Replaces what is known about a card, unless that is newer, or is as new and was received later.
INSERT INTO cards (card, holder, valid_until, as_of, seq) VALUES (:card, :holder, :valid_until, :as_of, :seq)
ON CONFLICT (card) DO UPDATE
SET holder = excluded.holder, valid_until = excluded.valid_until, as_of = excluded.as_of, seq = excluded.seq
WHERE cards.as_of < excluded.as_of OR (cards.as_of = excluded.as_of AND (cards.seq > excluded.seq) IS NOT TRUE)

-- name: valid
-- Rule 101: Whether a card of this holder is valid today.
SELECT card FROM cards WHERE card = :card AND holder = :holder AND valid_until >= :today

-- name: any
SELECT card FROM cards WHERE card > '' ORDER BY card LIMIT 1

-- name: valid_among sqlite
-- Those of some cards that are valid today, and that a list of this time can change.
SELECT card, holder FROM cards
WHERE card IN (SELECT value FROM json_each(:cards)) AND +valid_until >= :today AND as_of <= :as_of

-- name: valid_among postgres
SELECT card, holder FROM cards
WHERE card = ANY (ARRAY(SELECT jsonb_array_elements_text(CAST(:cards AS jsonb)))) AND valid_until || '' >= :today AND as_of <= :as_of

-- name: note_list
-- A message of a list has arrived.
INSERT INTO card_lists (as_of, counts_from, loaded_at, cards, total, administrator, source)
VALUES (:as_of, :counts_from, :loaded_at, :cards, :total, :administrator, :source)
ON CONFLICT (as_of) DO UPDATE SET cards = card_lists.cards + excluded.cards, loaded_at = excluded.loaded_at

-- name: newest_list
SELECT as_of, counts_from, loaded_at, cards, total, administrator, source FROM card_lists ORDER BY counts_from DESC, as_of DESC LIMIT 1

-- name: unlisted
-- The valid cards that only earlier lists have.
SELECT count(*) AS number FROM cards WHERE valid_until >= :today AND as_of < :counts_from

-- name: end_unlisted
UPDATE cards SET valid_until = :yesterday, as_of = :counts_from, seq = :seq
WHERE valid_until > :yesterday AND as_of < :counts_from
