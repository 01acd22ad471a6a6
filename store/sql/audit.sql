-- name: take_head sqlite
-- SQLite has only one writer, so it uses only the first chain.
SELECT chain, place, hash, key_id FROM audit_heads WHERE chain = 0

-- name: take_head postgres
-- Locks a chain that no other transaction uses now.
SELECT chain, place, hash, key_id FROM audit_heads ORDER BY chain LIMIT 1 FOR UPDATE SKIP LOCKED

-- name: wait_for_head
-- All chains are locked. Waits for the first one.
SELECT chain, place, hash, key_id FROM audit_heads WHERE chain = 0 {for_update}

-- name: insert
INSERT INTO audit (chain, place, acted_at, actor, on_behalf, act, outcome, message_id, record, changes, hash)
VALUES (:chain, :place, :acted_at, :actor, :on_behalf, :act, :outcome, :message_id, :record, :changes, :hash)

-- name: move_head
UPDATE audit_heads SET place = :place, hash = :hash, key_id = :key_id WHERE chain = :chain

-- name: heads
SELECT chain, place, hash, key_id FROM audit_heads ORDER BY chain

-- name: lock_heads
-- No other transaction can add a row to any chain until the commit.
SELECT chain, place, hash, key_id FROM audit_heads ORDER BY chain {for_update}

-- name: key
-- The row with which a key begins.
SELECT no FROM audit WHERE record = :record AND record <> '' AND act = :act AND outcome = 'done' LIMIT 1

-- name: next_chain
-- One step through the index for each chain with rows.
SELECT chain FROM audit WHERE chain > :after ORDER BY chain LIMIT 1

-- name: page
-- The rows of one chain in their order, page by page.
SELECT no, chain, place, acted_at, actor, on_behalf, act, outcome, message_id, record, changes, hash FROM audit
WHERE chain = :chain AND place > :after ORDER BY place LIMIT :limit

-- name: changes
-- What all messages and sweeps changed, page by page.
SELECT no, changes FROM audit WHERE no > :after ORDER BY no LIMIT :limit

-- name: entry
SELECT no, acted_at, actor, act, message_id, record FROM audit WHERE no = :no

-- name: of_record
-- The newest acts on a record. An empty actor selects all.
SELECT no, chain, place, acted_at, actor, on_behalf, act, outcome, message_id, record, changes, hash FROM audit
WHERE record = :record AND record <> '' AND acted_at >= :since AND (:actor = '' OR on_behalf = :actor OR actor = :actor
    OR (:address <> '' AND (lower(on_behalf) = :address OR on_behalf IN (
        SELECT account_id FROM accounts WHERE email_key = :address
        UNION ALL SELECT registration_id FROM registrations WHERE email_key = :address))))
ORDER BY acted_at DESC, no DESC LIMIT :limit

-- name: of_actor
-- The acts of a broker user, an operator, a sweep, or a person whom a portal names.
SELECT no, chain, place, acted_at, actor, on_behalf, act, outcome, message_id, record, changes, hash FROM audit
WHERE acted_at >= :since AND (on_behalf = :actor OR actor = :actor
    OR (:address <> '' AND (lower(on_behalf) = :address OR on_behalf IN (
        SELECT account_id FROM accounts WHERE email_key = :address
        UNION ALL SELECT registration_id FROM registrations WHERE email_key = :address))))
ORDER BY acted_at DESC, no DESC LIMIT :limit

-- name: since
SELECT no, chain, place, acted_at, actor, on_behalf, act, outcome, message_id, record, changes, hash FROM audit
WHERE acted_at >= :since ORDER BY acted_at DESC, no DESC LIMIT :limit
