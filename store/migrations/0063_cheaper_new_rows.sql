-- New persons arrive sorted by birth date. In an index of their own, they share a few pages until they are compared.
-- The old index is dropped last, because that makes searches wait.
CREATE INDEX patient_identities_not_compared ON patient_identities (born_on) WHERE last_sound = '' AND is_animal = 0;
CREATE INDEX patient_identities_compared ON patient_identities (last_sound, is_animal, zip) WHERE last_sound <> '';
DROP INDEX patient_identities_by_home;

-- The last message whose records the projection has begun to store. Later records need no search for duplicates.
INSERT INTO projections (name, passed_seq, numbers) SELECT 'records_begun', coalesce(max(seq), 0), '' FROM inbox;
