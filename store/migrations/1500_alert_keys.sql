-- Rule 29: A clinical alert's state is found by the patient key in the record that raised it.
-- The fills of earlier alerts are unknown. All of them had arrived by the last message.
ALTER TABLE clinical_alerts ADD COLUMN patient_key TEXT NOT NULL DEFAULT '';
ALTER TABLE clinical_alerts ADD COLUMN counted_fills TEXT NOT NULL DEFAULT '';
ALTER TABLE clinical_alerts ADD COLUMN last_seq BIGINT NOT NULL DEFAULT 0;
UPDATE clinical_alerts SET patient_key = substr(patient_id, 1, 32), last_seq = (SELECT coalesce(max(seq), 0) FROM inbox);
CREATE INDEX clinical_alerts_by_key ON clinical_alerts (patient_key);
ALTER TABLE ended_alerts RENAME TO old_ended_alerts;
CREATE TABLE ended_alerts (
    patient_id TEXT NOT NULL,
    rule TEXT NOT NULL,
    raised_on TEXT NOT NULL,
    prescriber TEXT NOT NULL,
    noticed_on TEXT NOT NULL,
    is_doubtful BIGINT NOT NULL,
    is_quiet BIGINT NOT NULL,
    has_doubted_fill BIGINT NOT NULL,
    continued_on TEXT NOT NULL,
    last_on TEXT NOT NULL,
    notified_mme_tenths BIGINT NOT NULL,
    was_certain BIGINT NOT NULL,
    is_unsent BIGINT NOT NULL,
    viewed_on TEXT NOT NULL,
    fill TEXT NOT NULL,
    patient_key TEXT NOT NULL,
    counted_fills TEXT NOT NULL,
    last_seq BIGINT NOT NULL,
    PRIMARY KEY (patient_key, rule, raised_on, prescriber, patient_id, fill, counted_fills)
);
-- If an alert has come back as news, its records have changed since it ended.
INSERT INTO ended_alerts
SELECT e.*, substr(e.patient_id, 1, 32), '',
    CASE WHEN a.noticed_on > e.noticed_on OR (a.is_unsent = 1 AND a.fill = e.fill) THEN 0
        ELSE (SELECT coalesce(max(seq), 0) FROM inbox) END
FROM old_ended_alerts AS e LEFT JOIN clinical_alerts AS a
    ON a.patient_id = e.patient_id AND a.rule = e.rule AND a.raised_on = e.raised_on AND a.prescriber = e.prescriber;
DROP TABLE old_ended_alerts;
