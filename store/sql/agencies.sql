-- name: last_list
-- The date of the agency's present list.
SELECT sent_on FROM agency_lists WHERE agency_key = :agency_key ORDER BY sent_on DESC LIMIT 1

-- name: insert_list
INSERT INTO agency_lists (agency_key, agency, official_name, official_title, sent_on, persons, recorded_by, received_at, seq)
VALUES (:agency_key, :agency, :official_name, :official_title, :sent_on, :persons, :recorded_by, :received_at, :seq)

-- name: drop_all
-- Marks all people of an agency as removed. Then the new list is written.
UPDATE agency_persons SET dropped_on = :dropped_on WHERE agency_key = :agency_key AND dropped_on IS NULL

-- name: list_person
-- A person on the new list is no longer marked as removed.
INSERT INTO agency_persons (agency_key, email_key, name, listed_on) VALUES (:agency_key, :email_key, :name, :listed_on)
ON CONFLICT (agency_key, email_key) DO UPDATE
SET name = excluded.name, listed_on = excluded.listed_on, dropped_on = NULL, kept_on = NULL

-- name: is_listed
SELECT 1 AS is_listed FROM agency_persons
WHERE agency_key = :agency_key AND email_key = :email_key AND dropped_on IS NULL

-- name: listing
-- The agencies whose present lists have an address, each by its latest name.
SELECT (SELECT agency FROM agency_lists WHERE agency_key = agency_persons.agency_key ORDER BY sent_on DESC, no DESC LIMIT 1) AS agency
FROM agency_persons WHERE email_key = :email_key AND dropped_on IS NULL

-- name: dropped
-- Rule 8: People with an account who were removed from a list and are on no other list, page by page.
-- CROSS JOIN makes SQLite begin with the few dropped people instead of all accounts.
SELECT accounts.no, account_id, agency, dropped_on FROM agency_persons CROSS JOIN accounts
JOIN agency_lists ON agency_lists.no = (
    SELECT max(no) FROM agency_lists AS newest WHERE newest.agency_key = agency_persons.agency_key
)
WHERE accounts.email_key = agency_persons.email_key AND accounts.state IN ('active', 'suspended')
    AND dropped_on IS NOT NULL AND kept_on IS NULL AND accounts.no > :after_no AND NOT EXISTS (
        SELECT 1 FROM agency_persons AS others
        WHERE others.email_key = agency_persons.email_key AND others.dropped_on IS NULL
    )
ORDER BY accounts.no, dropped_on LIMIT :most

-- name: dropped_by
-- The agencies that dropped a person who is on no other list, and whose account nobody has kept since.
SELECT (SELECT agency FROM agency_lists WHERE agency_key = p.agency_key ORDER BY sent_on DESC LIMIT 1) AS agency
FROM agency_persons AS p WHERE email_key = :email_key AND kept_on IS NULL AND NOT EXISTS (
    SELECT 1 FROM agency_persons AS others WHERE others.email_key = :email_key AND others.dropped_on IS NULL
)

-- name: keep
UPDATE agency_persons SET kept_on = :kept_on WHERE email_key = :email_key AND kept_on IS NULL

-- name: train
-- Only the first training is stored.
INSERT INTO trainings (registration_id, trained_on, recorded_by, recorded_at)
VALUES (:registration_id, :trained_on, :recorded_by, :recorded_at)
ON CONFLICT DO NOTHING

-- name: trained
SELECT trained_on FROM trainings WHERE registration_id = :registration_id
