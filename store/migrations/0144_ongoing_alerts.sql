-- Rule 29: A clinical alert continues across short gaps. continued_on is the last day on which a fill began to count toward it,
-- and last_on is the last day on which its threshold is reached. Both are empty in the rows of earlier releases.
ALTER TABLE clinical_alerts ADD COLUMN continued_on TEXT NOT NULL DEFAULT '';
ALTER TABLE clinical_alerts ADD COLUMN last_on TEXT NOT NULL DEFAULT '';
-- What the prescriber was notified of: the daily MME in tenths, and whether the alert was certain.
ALTER TABLE clinical_alerts ADD COLUMN notified_mme_tenths BIGINT NOT NULL DEFAULT 0;
ALTER TABLE clinical_alerts ADD COLUMN was_certain BIGINT NOT NULL DEFAULT 0;
-- No email has announced the alert yet. Earlier releases sent none to a DEA number without an account.
ALTER TABLE clinical_alerts ADD COLUMN is_unsent BIGINT NOT NULL DEFAULT 0;
UPDATE clinical_alerts SET is_unsent = 1 WHERE prescriber IN (
    SELECT prescriber FROM clinical_alerts WHERE length(prescriber) = 9
    EXCEPT SELECT number_key FROM held_credentials
    EXCEPT SELECT number_key FROM further_dea_numbers
    EXCEPT SELECT counts_as FROM further_dea_numbers);

-- A prescriber's list shows an alert for as long as fills continue it, whenever it was found.
CREATE INDEX clinical_alerts_by_prescriber ON clinical_alerts (prescriber, noticed_on);

-- What the new rules find in the records that were read before the upgrade is not emailed until a later fill counts.
UPDATE projections SET passed_seq = (SELECT coalesce(rebuild_to, passed_seq) FROM projections WHERE name = 'treatments')
WHERE name = 'earlier_alerts';
