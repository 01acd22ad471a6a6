-- Rule 43: 1 until the marks of the dispenser's stored records have been checked against a new or extended exemption.
ALTER TABLE dispenser_exemptions ADD COLUMN is_unchecked BIGINT NOT NULL DEFAULT 1;
CREATE INDEX dispenser_exemptions_unchecked ON dispenser_exemptions (no) WHERE is_unchecked = 1 AND reason <> '';

-- 1 until the marks that an earlier release left have been checked. It misread dates sold, and skipped stored records.
ALTER TABLE dispenser_exemptions ADD COLUMN is_repair BIGINT NOT NULL DEFAULT 0;
UPDATE dispenser_exemptions SET is_repair = 1 WHERE reason <> '' AND is_shortened = 0;
