-- name: add
INSERT INTO attempt_log (sender, message_id, noted_at, outcome, code, text, place)
VALUES (:sender, :message_id, :noted_at, :outcome, :code, :text, :place)

-- name: end
-- The newest attempt has an outcome, so it is not lost.
DELETE FROM attempt_log WHERE outcome = 'begun' AND no = (
    SELECT no FROM attempt_log WHERE sender = :sender AND message_id = :message_id ORDER BY no DESC LIMIT 1)

-- name: of_message
SELECT noted_at, outcome, code, text, place FROM attempt_log WHERE sender = :sender AND message_id = :message_id ORDER BY no

-- name: covers
-- Returns a row if the message came after the log began, and retention has not deleted it.
SELECT seq FROM inbox WHERE seq = :seq AND seq > coalesce((SELECT max(last_seq) FROM attempt_log_start), 0)

-- name: forget sqlite
DELETE FROM attempt_log WHERE no IN (
    SELECT a.no FROM json_each(:keys) AS gone CROSS JOIN attempt_log AS a
    WHERE a.sender = gone.value ->> 0 AND a.message_id = gone.value ->> 1)

-- name: forget postgres
DELETE FROM attempt_log WHERE no = ANY(ARRAY(
    SELECT a.no FROM jsonb_array_elements(CAST(:keys AS jsonb)) AS gone, LATERAL (
        SELECT no FROM attempt_log WHERE sender = gone.value ->> 0 AND message_id = gone.value ->> 1 ORDER BY no) AS a))
