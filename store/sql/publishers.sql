-- name: get
SELECT is_removed FROM publishers WHERE name = :name

-- name: page
SELECT name FROM publishers WHERE name > :after AND is_removed = 0 ORDER BY name LIMIT :limit

-- name: put
INSERT INTO publishers (name, is_removed) VALUES (:name, :is_removed)
ON CONFLICT (name) DO UPDATE SET is_removed = excluded.is_removed

-- name: forget
DELETE FROM publishers WHERE name = :name AND is_removed = 1

-- name: dispensers
SELECT dispenser FROM dispenser_submitters WHERE sender = :name ORDER BY dispenser

-- name: submitters
SELECT submitters FROM dispensers WHERE dispenser = :dispenser {for_update}

-- name: set_submitters
UPDATE dispensers SET submitters = :submitters WHERE dispenser = :dispenser

-- name: contact
SELECT contact_email FROM sender_contacts WHERE sender = :name AND contact_email <> ''

-- name: put_contact
INSERT INTO sender_contacts (sender, contact_email) VALUES (:name, :contact_email)
ON CONFLICT (sender) DO UPDATE SET contact_email = excluded.contact_email

-- name: passwords
SELECT password_hash, algorithm, is_current FROM login_passwords WHERE name = :name

-- name: put_password
INSERT INTO login_passwords (name, password_hash, algorithm, is_current) VALUES (:name, :password_hash, :algorithm, :is_current)
ON CONFLICT (name, password_hash) DO UPDATE SET is_current = excluded.is_current

-- name: retire_passwords
UPDATE login_passwords SET is_current = 0 WHERE name = :name
