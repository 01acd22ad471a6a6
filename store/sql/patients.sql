-- name: aliases
-- Those of these keys that belong to another patient.
SELECT patient_key, patient_id FROM patient_aliases
WHERE patient_key {in texts :keys}

-- name: merges
-- The keys that were merged into these patients, and those of the patients who were merged into another.
SELECT patient_key, patient_id FROM patient_aliases WHERE patient_id {in texts :patients}
UNION ALL
SELECT patient_key, NULL FROM patient_aliases WHERE patient_key {in texts :patients}

-- name: decide sqlite
-- Only one transaction at a time decides about patients. SQLite has one writer, so it needs no lock.
SELECT patient_key FROM patient_aliases WHERE false

-- name: decide postgres
LOCK TABLE patient_aliases IN SHARE ROW EXCLUSIVE MODE

-- name: point
-- From now on, the key belongs to this patient.
INSERT INTO patient_aliases (patient_key, patient_id) VALUES (:patient_key, :patient_id)
ON CONFLICT (patient_key) DO UPDATE SET patient_id = excluded.patient_id

-- name: unpoint
-- The key is a separate patient again.
DELETE FROM patient_aliases WHERE patient_key = :patient_key

-- name: moved
-- The keys that a merge moved, or that left this patient in merges, if this still counts.
SELECT no, patient_key, from_patient_id FROM patient_links
WHERE act = 'merged' AND undone_seq IS NULL AND (seq = :merge_seq OR from_patient_id = :patient_id) ORDER BY no

-- name: decisions
-- The history of one key.
SELECT act, from_patient_id, decided_at, seq, undone_seq FROM patient_links WHERE patient_key = :patient_key ORDER BY no

-- name: moves
SELECT no, patient_key, from_patient_id, to_patient_id, seq FROM patient_links
WHERE patient_key {in texts :keys} AND act = 'merged' AND undone_seq IS NULL

-- name: parted
-- The undone merges in which this ID left a patient, or another ID left this one.
SELECT patient_key, from_patient_id FROM patient_links
WHERE act IN ('undone', 'split') AND (patient_key = :patient_id OR from_patient_id = :patient_id)

-- name: approved_at
-- Rule 97: Merges from this time on do not apply to an investigator's request.
SELECT decided_at FROM history_requests WHERE request_id = :request_id

-- name: undo
-- This merge and the later ones do not count for the key any more.
UPDATE patient_links SET undone_seq = :undone_seq
WHERE patient_key = :patient_key AND no >= :no AND act = 'merged' AND undone_seq IS NULL

-- name: note
-- The history of all decisions. The other tables only have the present state.
INSERT INTO patient_links (act, patient_key, from_patient_id, to_patient_id, decided_by, reason, decided_at, seq)
VALUES (:act, :patient_key, :from_patient_id, :to_patient_id, :decided_by, :reason, :decided_at, :seq)

-- name: not_alone sqlite
-- Those of these keys that were merged or told apart.
SELECT value AS patient_key FROM json_each(:keys)
WHERE value IN (SELECT patient_key FROM patients_told_apart) OR value IN (SELECT patient_key FROM patient_aliases)
    OR value IN (SELECT patient_id FROM patient_aliases)

-- name: not_alone postgres
WITH asked AS MATERIALIZED (SELECT value FROM jsonb_array_elements_text(CAST(:keys AS jsonb)) AS k(value))
SELECT patient_key FROM patients_told_apart JOIN asked ON patient_key = value
UNION SELECT patient_key FROM patient_aliases JOIN asked ON patient_key = value
UNION SELECT patient_id FROM patient_aliases JOIN asked ON patient_id = value

-- name: propose_secret
-- The first process of a new store chooses the secret. Later ones change nothing.
INSERT INTO patient_secret (place, secret) VALUES (1, :secret) ON CONFLICT (place) DO NOTHING

-- name: secret
SELECT secret FROM patient_secret WHERE place = 1
