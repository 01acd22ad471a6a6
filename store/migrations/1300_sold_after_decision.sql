-- Rule 98: The decision that a dispenser is not a treatment program lapses if it has since replaced its DEA number, which has nine
-- characters. It stays if the entry has returned to a number of its own. The buyer's stored records are then checked for signs.
UPDATE treatment_statuses SET status = 'lapsed'
WHERE status = 'denied' AND dispenser IN (
    SELECT d.dispenser FROM dispensers AS d JOIN number_holders AS former ON former.dispenser = d.dispenser
    WHERE former.facility = 'denied' AND former.state <> 'erased' AND length(former.number) = 9 AND d.dea <> ''
        AND NOT EXISTS (SELECT 1 FROM number_holders AS h WHERE h.number = d.dea AND h.dispenser = d.dispenser AND h.since_seq = 0));
INSERT INTO program_numbers (number, dispenser, is_program, is_repair)
SELECT d.dea, d.dispenser, 0, 1 FROM dispensers AS d JOIN treatment_statuses AS s ON s.dispenser = d.dispenser
WHERE s.status = 'lapsed' AND d.dea <> '' AND d.dispenser IN (SELECT dispenser FROM number_holders WHERE facility = 'denied')
ON CONFLICT (number, dispenser) DO UPDATE SET requests = program_numbers.requests + 1, is_pending = 1;
