-- Rule 47: An awaited record's date filled is unknown unless birth, writing, filling and receipt are in that order.
-- The table open_errors stays as it is, because the integrity check covers it. The statement submissions.correctable does the same.
UPDATE error_subjects SET filled_on = ''
WHERE prescription_number <> '' AND (filled_on > rejected_on OR (born_on > filled_on AND born_on <= rejected_on))
    OR error_no IN (SELECT no FROM open_errors WHERE (corrected_at IS NULL OR is_dismissed = 1) AND problem = 'records' AND checks LIKE '%R07%');

-- In a failed file's record, the date written follows the prescription number.
UPDATE error_subjects SET filled_on = '' WHERE original LIKE '%~DSP*0_*' || prescription_number || '*%' AND substr(original,
{sqlite_only} instr(original, '~DSP*') + length(prescription_number) + 9, 8)
{postgres_only} strpos(original, '~DSP*') + length(prescription_number) + 9, 8)
    BETWEEN replace(filled_on, '-', '') || '0' AND replace(rejected_on, '-', '');
