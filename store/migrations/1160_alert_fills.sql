-- Rule 29: The fill that raised a clinical alert. It shows which of several namesakes the alert was about.
ALTER TABLE clinical_alerts ADD COLUMN fill TEXT NOT NULL DEFAULT '';
ALTER TABLE ended_alerts ADD COLUMN fill TEXT NOT NULL DEFAULT '';
