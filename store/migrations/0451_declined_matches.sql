-- Rule 117: Whether an administrator had declined a match before the system ended it, which replaced that decision.
ALTER TABLE patient_proposals ADD COLUMN was_declined BIGINT NOT NULL DEFAULT 0;

-- For earlier releases, only the audit trail says so. It names one match, but declining that also declines the matches between
-- the other spellings of both patients. So each match of a spelling that was ever merged with one of them counts too.
UPDATE patient_proposals SET was_declined = 1 WHERE decided_by = 'the system' AND state <> 'merged' AND no IN (
    WITH declined AS (
        SELECT p.patient_id, p.other_id FROM patient_proposals AS p
        WHERE p.other_id <> '' AND EXISTS (SELECT 1 FROM audit
            WHERE record = CAST(p.no AS TEXT) AND record <> '' AND act = 'patient.merge_declined' AND outcome = 'done')
    ), spellings AS (
        SELECT one.patient_key AS id, other.patient_key AS other_id
        FROM patient_links AS one JOIN patient_links AS other ON other.to_patient_id = one.to_patient_id
        UNION SELECT patient_key, to_patient_id FROM patient_links
        UNION SELECT to_patient_id, patient_key FROM patient_links
        UNION SELECT patient_id, patient_id FROM declined
        UNION SELECT other_id, other_id FROM declined
    ), pairs AS (
        SELECT one.other_id AS id, other.other_id
        FROM declined AS d JOIN spellings AS one ON one.id = d.patient_id JOIN spellings AS other ON other.id = d.other_id
    )
    SELECT p.no FROM pairs JOIN patient_proposals AS p ON p.patient_id = pairs.id AND p.other_id = pairs.other_id
    UNION SELECT p.no FROM pairs JOIN patient_proposals AS p ON p.patient_id = pairs.other_id AND p.other_id = pairs.id);

-- Earlier releases never merged a pair after they had undone its merge or ended its match.
UPDATE patient_proposals SET is_checked = 0 WHERE state = 'open' AND other_id <> '';
