-- Rule 29: The prescription that raised a clinical alert. It shows which of several namesakes the alert was about.
ALTER TABLE clinical_alerts ADD COLUMN prescription TEXT NOT NULL DEFAULT '';
ALTER TABLE ended_alerts ADD COLUMN prescription TEXT NOT NULL DEFAULT '';
