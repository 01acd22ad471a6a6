-- What an approval says about a prescriber besides ``approved_subject``, in which release 0.8.0 accepts no new keys (rule 97).
-- Earlier approvals keep it empty, so that their reports are not widened.
ALTER TABLE history_requests ADD COLUMN approved_prescriber TEXT NOT NULL DEFAULT '';
