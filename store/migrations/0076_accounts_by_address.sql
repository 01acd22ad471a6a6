-- Rule 20: A closed account wins over a setting that names its address, so it must be found by that address.
CREATE INDEX accounts_by_any_email ON accounts (email_key);
CREATE INDEX address_changes_used ON address_changes (lower(new_email)) WHERE state = 'used';
