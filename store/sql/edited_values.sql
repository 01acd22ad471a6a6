-- name: entry
SELECT name, kind, facility, dea, npi, ncpdp, contact_email, contact_phone, closed_weekdays, closed_on, submitters,
    further_contacts, edited_values
FROM dispensers WHERE dispenser = :dispenser {for_update}

-- name: set
UPDATE dispensers SET edited_values = :edited_values WHERE dispenser = :dispenser
