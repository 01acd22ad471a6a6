-- name: head
SELECT note_no, note_id, noted_at, format, (SELECT count(*) FROM migrations) AS migrations FROM journal_head

-- name: lock_head
-- Only one process at a time makes notes.
SELECT note_no, note_id, noted_at, format, (SELECT count(*) FROM migrations) AS migrations FROM journal_head {for_update}

-- name: free_head sqlite
SELECT note_no, note_id, noted_at, format, (SELECT count(*) FROM migrations) AS migrations, '' AS server FROM journal_head

-- name: free_head postgres
-- A transaction that holds other locks must not wait for this one.
SELECT note_no, note_id, noted_at, format, (SELECT count(*) FROM migrations) AS migrations, {server} AS server
FROM journal_head FOR UPDATE SKIP LOCKED

-- name: move_head
UPDATE journal_head SET note_no = :note_no, note_id = :note_id, noted_at = :noted_at, format = :format

-- name: has_work
-- Returns a row if the journal may lack something. With EXISTS, PostgreSQL would read the deleted changes instead of the index.
SELECT 1 AS found
WHERE (SELECT no FROM journal_changes WHERE no > :after ORDER BY no LIMIT 1) IS NOT NULL
    OR EXISTS (SELECT 1 FROM journal_notes WHERE no > :confirmed)

-- name: take_changes
-- With IN, PostgreSQL repeats the subquery for each row if the statistics say that the table is empty.
DELETE FROM journal_changes WHERE no > :after
    AND no <= (SELECT max(no) FROM (SELECT no FROM journal_changes WHERE no > :after ORDER BY no LIMIT :limit) AS page)
RETURNING no, change

-- name: change_numbers sqlite
SELECT json_group_array(no) AS numbers FROM journal_changes WHERE no > :after

-- name: change_numbers postgres
SELECT CAST(coalesce(json_agg(no), '[]') AS text) AS numbers FROM journal_changes WHERE no > :after

-- name: own_change_numbers sqlite
-- SQLite has one writer at a time, so it gains nothing from packing early.
SELECT json_group_array(no) AS numbers FROM journal_changes WHERE no > :after AND false

-- name: own_change_numbers postgres
-- A visible row whose transaction is still in progress is our own, or that of one of our savepoints. Their IDs are not older
-- than ours. txid_status needs the full ID, of which xmin has only the lower half.
SELECT CAST(coalesce(json_agg(no), '[]') AS text) AS numbers FROM journal_changes
WHERE no > :after AND CASE WHEN age(xmin) <= 0 THEN txid_status(txid_current() - age(xmin)) = 'in progress' ELSE false END

-- name: take_listed_changes
-- The list decides, because the range may have changes that were committed since. If PostgreSQL scans the table, the range
-- saves it from comparing each row with the whole list.
DELETE FROM journal_changes WHERE no >= :first AND no <= :last
    AND no {in integers :numbers}
RETURNING no, change

-- name: first_change
SELECT no FROM journal_changes WHERE no > :after ORDER BY no LIMIT 1

-- name: issued_numbers sqlite
SELECT note_no, 0 AS change_no FROM journal_head

-- name: issued_numbers postgres
-- A user who may not read the sequence gets 0.
SELECT note_no, coalesce(CASE WHEN has_sequence_privilege(sequence_name, 'SELECT, USAGE')
    THEN pg_sequence_last_value(CAST(sequence_name AS regclass)) END, 0) AS change_no
FROM journal_head, pg_get_serial_sequence('journal_changes', 'no') AS sequence_name

-- name: writers sqlite
SELECT '' AS writer WHERE false

-- name: writers postgres
-- A transaction gets this lock before its first change gets a number, and has it until its commit is visible.
SELECT DISTINCT virtualtransaction AS writer FROM pg_locks
WHERE locktype = 'relation' AND relation = CAST('journal_changes' AS regclass) AND mode = 'RowExclusiveLock' AND granted
    AND database = (SELECT oid FROM pg_database WHERE datname = current_database())

-- name: forget_changes
DELETE FROM journal_changes

-- name: add_note
INSERT INTO journal_notes (no, box) VALUES (:no, :box)

-- name: notes
SELECT no, box FROM journal_notes ORDER BY no

-- name: forget_notes sqlite
DELETE FROM journal_notes WHERE no <= :confirmed

-- name: forget_notes postgres
-- A locked record is being deleted by another transaction, for whose commit no message should wait.
DELETE FROM journal_notes WHERE no = ANY (ARRAY(SELECT no FROM journal_notes WHERE no <= :confirmed FOR UPDATE SKIP LOCKED))

-- name: columns sqlite
-- The stored columns of all tables. The key is the primary key, or else the columns of the table's unique index.
SELECT t.name AS of_table, c.name, c.type, 0 AS is_identity,
       CASE WHEN EXISTS (SELECT 1 FROM pragma_table_info(t.name) WHERE pk > 0) THEN c.pk > 0
            ELSE c.name IN (SELECT i.name FROM pragma_index_list(t.name) AS l, pragma_index_info(l.name) AS i WHERE l."unique")
       END AS is_key
FROM sqlite_master AS t, pragma_table_info(t.name) AS c WHERE t.type = 'table' ORDER BY t.name, c.cid

-- name: columns postgres
SELECT t.relname AS of_table, c.attname AS name, format_type(c.atttypid, NULL) AS type, c.attidentity <> '' AS is_identity,
       c.attnum = ANY (CAST((SELECT indkey FROM pg_index WHERE indrelid = t.oid AND indisunique
                             ORDER BY indisprimary DESC LIMIT 1) AS smallint[])) AS is_key
FROM pg_class AS t JOIN pg_attribute AS c ON c.attrelid = t.oid
WHERE t.relkind = 'r' AND pg_table_is_visible(t.oid) AND t.relnamespace <> CAST('pg_catalog' AS regnamespace)
  AND c.attnum > 0 AND NOT c.attisdropped AND c.attgenerated = ''
ORDER BY t.relname, c.attnum

-- name: add_finding
INSERT INTO recovery_findings (code, text, found_at) VALUES (:code, :text, :found_at)

-- name: open_findings
-- The code not_routed comes from no recovery, but asks for one. See store/recovery/unrouted.py.
SELECT code, text FROM recovery_findings WHERE checked_at IS NULL AND code <> 'not_routed' GROUP BY code, text ORDER BY min(no)

-- name: check_findings
-- Only a recovery closes not_routed, because until then its messages are only in the journal.
UPDATE recovery_findings SET checked_at = :checked_at WHERE checked_at IS NULL AND code <> 'not_routed'

-- name: last_finding
SELECT max(found_at) AS found_at FROM recovery_findings WHERE code <> 'not_routed'

-- name: add_idle_branch
INSERT INTO recovery_findings (code, text, found_at, checked_at) VALUES ('idle_branch', '', :ended_at, :ended_at)

-- name: idle_branch_end
SELECT max(found_at) AS ended_at FROM recovery_findings WHERE code = 'idle_branch'

-- name: has_unrouted
SELECT 1 AS found FROM recovery_findings WHERE checked_at IS NULL AND code = 'not_routed' LIMIT 1

-- name: close_unrouted
UPDATE recovery_findings SET checked_at = :checked_at WHERE checked_at IS NULL AND code = 'not_routed'

-- name: hold_mails_of
UPDATE outbox SET state = 'held', reply = 'may have been sent before the database failover'
WHERE seq = (SELECT seq FROM inbox WHERE sender = :sender AND message_id = :message_id) AND channel = 'mail' AND state = 'due'

-- name: other_ids
SELECT email_key AS other_id FROM accounts WHERE account_id = :record_id
UNION ALL SELECT email_key FROM registrations WHERE registration_id = :record_id
UNION ALL SELECT number FROM dispenser_numbers WHERE dispenser = :record_id

-- name: suspension
SELECT until_on FROM suspensions WHERE account_id = :account_id AND cause = 'administrator' AND ended_at IS NULL

-- name: has_credential_status
SELECT no FROM credentials WHERE credential = :credential AND number_key = :number_key AND status = :status AND as_of = :as_of

-- name: replace_first_contact
UPDATE dispensers SET contact_email = :address WHERE dispenser = :dispenser AND lower(contact_email) || '' = :address_key

-- name: awaited
SELECT waits_for FROM deferred WHERE seq = (SELECT seq FROM inbox WHERE sender = :sender AND message_id = :message_id)
