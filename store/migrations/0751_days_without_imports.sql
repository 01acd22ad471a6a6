-- An import receives years of fills on one day. The second column is 1 for those, so that daily work can leave them out.
CREATE INDEX IF NOT EXISTS dispensations_by_day_and_origin
    ON dispensations (received_on, (CASE WHEN said_at LIKE '0%' THEN 1 ELSE 0 END));

-- An import also leaves many possible matches. The Dashboard counts them, and lists the few possible mix-ups among them.
CREATE INDEX patient_proposals_open_matches ON patient_proposals (state, found_at) WHERE state = 'open' AND other_id <> '';
CREATE INDEX patient_proposals_mix_ups ON patient_proposals (state, no) WHERE other_id = '';

DROP INDEX dispensations_by_day;
