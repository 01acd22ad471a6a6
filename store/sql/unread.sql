-- name: add
INSERT INTO unread_persons (seq, upto_sound, persons) VALUES (:seq, :upto_sound, :persons)

-- name: messages
SELECT seq FROM unread_persons WHERE upto_sound = 2147483647 ORDER BY seq LIMIT :limit

-- name: of_sound sqlite
-- One index search for each message. The pattern leaves out the rows that lack the sound.
SELECT p.persons FROM json_each(:seqs) AS m CROSS JOIN unread_persons AS p
WHERE p.seq = m.value AND p.persons LIKE :pattern
    AND p.upto_sound = (SELECT min(upto_sound) FROM unread_persons WHERE seq = m.value AND upto_sound >= :sound)

-- name: of_sound postgres
SELECT p.persons FROM jsonb_array_elements_text(CAST(:seqs AS jsonb)) AS m(value)
CROSS JOIN LATERAL (SELECT persons FROM unread_persons WHERE seq = CAST(m.value AS bigint) AND upto_sound >= :sound
    ORDER BY upto_sound LIMIT 1) AS p
WHERE p.persons LIKE :pattern

-- name: inner_rows
-- All rows of some messages but the last of each, which says that the message is unread.
SELECT seq, upto_sound FROM unread_persons WHERE seq > :after AND seq <= :upto AND upto_sound < 2147483647

-- name: drop_row
DELETE FROM unread_persons WHERE seq = :seq AND upto_sound = :upto_sound

-- name: forget_read
-- Deletes the patients of the messages that the projection has read.
DELETE FROM unread_persons WHERE seq IN (
    SELECT p.seq FROM unread_persons AS p WHERE p.upto_sound = 2147483647
        AND p.seq <= (SELECT passed_seq FROM projections WHERE name = 'treatments')
        AND NOT EXISTS (SELECT 1 FROM projection_late AS l WHERE l.seq = p.seq))

-- name: late
-- The messages that stored records after the projection had passed them.
SELECT l.seq FROM projection_late AS l
WHERE l.is_parked = 0 AND (SELECT min(d.seq) FROM dispensations AS d WHERE d.seq = l.seq) IS NOT NULL

-- name: gaps sqlite
-- A reader never meets the rows of an open transaction.
SELECT :after AS first, :after AS last WHERE 0

-- name: gaps postgres
-- The numbers that are missing before each of the newest messages. They may belong to an open transaction.
SELECT previous + 1 AS first, seq - 1 AS last FROM (
    SELECT seq, coalesce(lag(seq) OVER (ORDER BY seq), :after) AS previous
    FROM (SELECT seq FROM inbox WHERE seq > :after ORDER BY seq DESC LIMIT 1000) AS newest
) AS pairs WHERE seq > previous + 1

-- name: beyond sqlite
-- Returns a row if these spans of messages have more than so many records. A span is its first and its last message.
SELECT d.seq FROM json_each(:spans) AS s CROSS JOIN dispensations AS d
WHERE d.seq >= s.value ->> 0 AND d.seq <= s.value ->> 1 LIMIT 1 OFFSET :limit

-- name: beyond postgres
-- A span without a visible message is left out, here and below: the index also has the records of an open transaction.
SELECT d.seq FROM jsonb_array_elements(CAST(:spans AS jsonb)) AS s(value)
CROSS JOIN LATERAL (SELECT seq FROM dispensations
    WHERE seq >= CAST(s.value ->> 0 AS bigint) AND seq <= CAST(s.value ->> 1 AS bigint)
        AND EXISTS (SELECT 1 FROM inbox WHERE seq >= CAST(s.value ->> 0 AS bigint) AND seq <= CAST(s.value ->> 1 AS bigint)
            UNION ALL SELECT 1 FROM origins WHERE seq >= CAST(s.value ->> 0 AS bigint) AND seq <= CAST(s.value ->> 1 AS bigint))
    ORDER BY seq OFFSET 0) AS d
LIMIT 1 OFFSET :limit

-- name: persons sqlite
-- The patients in some spans of messages.
SELECT {fill_patient}
FROM json_each(:spans) AS s CROSS JOIN dispensations AS d
WHERE d.seq >= s.value ->> 0 AND d.seq <= s.value ->> 1 AND d.state = 'active'

-- name: persons postgres
SELECT {fill_patient}
FROM jsonb_array_elements(CAST(:spans AS jsonb)) AS s(value)
CROSS JOIN LATERAL (SELECT {fill_patient}
    FROM dispensations WHERE seq >= CAST(s.value ->> 0 AS bigint) AND seq <= CAST(s.value ->> 1 AS bigint) AND state = 'active'
        AND EXISTS (SELECT 1 FROM inbox WHERE seq >= CAST(s.value ->> 0 AS bigint) AND seq <= CAST(s.value ->> 1 AS bigint)
            UNION ALL SELECT 1 FROM origins WHERE seq >= CAST(s.value ->> 0 AS bigint) AND seq <= CAST(s.value ->> 1 AS bigint))
    ORDER BY seq OFFSET 0) AS d

-- name: born_on sqlite
-- The records with a birth date: one index search for each of some messages, and a part of the index for each span.
SELECT {fill}, payment_type, original, state, revision, received_on, said_at, {d.began_as_new}
FROM json_each(:seqs) AS m CROSS JOIN dispensations AS d
WHERE d.seq = m.value AND patient_born_on = :born_on AND state = 'active' AND filled_on >= :from_on AND filled_on <= :to_on
UNION ALL
SELECT {fill}, payment_type, original, state, revision, received_on, said_at, {d.began_as_new}
FROM json_each(:spans) AS s CROSS JOIN dispensations AS d
WHERE d.seq >= s.value ->> 0 AND d.seq <= s.value ->> 1
    AND patient_born_on = :born_on AND state = 'active' AND filled_on >= :from_on AND filled_on <= :to_on

-- name: born_on postgres
SELECT {fill}, payment_type, original, state, revision, received_on, said_at, {d.began_as_new}
FROM jsonb_array_elements_text(CAST(:seqs AS jsonb)) AS m(value)
CROSS JOIN LATERAL (SELECT {fill}, payment_type, original, state, revision, received_on, said_at, basis
    FROM dispensations WHERE seq = CAST(m.value AS bigint) AND patient_born_on = :born_on OFFSET 0) AS d
WHERE state = 'active' AND filled_on >= :from_on AND filled_on <= :to_on
UNION ALL
SELECT {fill}, payment_type, original, state, revision, received_on, said_at, {d.began_as_new}
FROM jsonb_array_elements(CAST(:spans AS jsonb)) AS s(value)
CROSS JOIN LATERAL (SELECT {fill}, payment_type, original, state, revision, received_on, said_at, basis
    FROM dispensations WHERE seq >= CAST(s.value ->> 0 AS bigint) AND seq <= CAST(s.value ->> 1 AS bigint)
        AND EXISTS (SELECT 1 FROM inbox WHERE seq >= CAST(s.value ->> 0 AS bigint) AND seq <= CAST(s.value ->> 1 AS bigint)
            UNION ALL SELECT 1 FROM origins WHERE seq >= CAST(s.value ->> 0 AS bigint) AND seq <= CAST(s.value ->> 1 AS bigint))
        AND patient_born_on = :born_on OFFSET 0) AS d
WHERE state = 'active' AND filled_on >= :from_on AND filled_on <= :to_on
