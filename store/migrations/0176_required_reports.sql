-- Rule 105: The patient was on the prescriber's own list of due reviews or clinical alerts, so the search limit does not apply.
ALTER TABLE history_requests ADD COLUMN is_required BIGINT NOT NULL DEFAULT 0;
-- Rule 29: The last day on which the prescriber or a delegate got a current report of the patient, or an empty text.
ALTER TABLE clinical_alerts ADD COLUMN viewed_on TEXT NOT NULL DEFAULT '';
