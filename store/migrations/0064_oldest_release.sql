-- The oldest release that can use this store (store/age.py). A later migration raises it if older programs would do harm.
CREATE TABLE oldest_release (
    place INTEGER PRIMARY KEY CHECK (place = 1),
    version TEXT NOT NULL
);

INSERT INTO oldest_release (place, version) VALUES (1, '0.2.0');
