-- Rule 130: The values of a dispenser that no import replaces. store/dispensing/edited_values.py describes the JSON list.
ALTER TABLE dispensers ADD COLUMN edited_values TEXT NOT NULL DEFAULT '[]';

-- For earlier changes, the audit trail shows only the type of the message, so every decision that it may have made counts. An
-- empty facility does not, because an import or an omitted field may have erased it.
UPDATE dispensers SET edited_values = '[' || rtrim(
        CASE WHEN changes.entries > 0 AND facility <> '' THEN '"facility",' ELSE '' END
        || CASE WHEN changes.entries > 0 THEN '"contact_email",' ELSE '' END
        || CASE WHEN changes.entries + changes.closings > 0 THEN '"closed_on",' ELSE '' END
        || CASE WHEN changes.submitter_lists > 0 THEN '"submitters",' ELSE '' END, ',') || ']'
FROM (SELECT n.dispenser AS changed,
        count(*) FILTER (WHERE a.act IN ('dispenser.registered', 'dispenser.changed')) AS entries,
        count(*) FILTER (WHERE a.act = 'dispenser.closed') AS closings,
        count(*) FILTER (WHERE a.act IN ('dispenser.registered', 'dispenser.sender_decided')) AS submitter_lists
    FROM dispenser_numbers AS n CROSS JOIN audit AS a
    WHERE a.record = n.number AND a.record <> '' AND a.outcome = 'done' GROUP BY n.dispenser) AS changes
WHERE dispensers.dispenser = changes.changed;

-- The end that an import gave an exemption. If to_on is another day, it was set in this system.
ALTER TABLE dispenser_exemptions ADD COLUMN imported_to_on TEXT;
UPDATE dispenser_exemptions SET imported_to_on = to_on
WHERE to_on = '9999-12-31' AND (
    EXISTS (SELECT 1 FROM inbox WHERE inbox.seq = dispenser_exemptions.seq AND kind = 'import.dispensers')
    OR EXISTS (SELECT 1 FROM origins WHERE origins.seq = dispenser_exemptions.seq AND kind = 'import.dispensers'));
