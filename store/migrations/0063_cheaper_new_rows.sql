-- New persons arrive sorted by birth date. In an index of their own, they share a few pages until they are compared.
DROP INDEX patient_identities_by_home;
CREATE INDEX patient_identities_by_home ON patient_identities (last_sound, is_animal, zip) WHERE last_sound <> '';
CREATE INDEX patient_identities_not_compared ON patient_identities (born_on) WHERE last_sound = '' AND is_animal = 0;

-- The last message whose records the projection has begun to store. Later records need no search for duplicates.
ALTER TABLE projections ADD COLUMN begun_seq BIGINT NOT NULL DEFAULT 0;
UPDATE projections SET begun_seq = (SELECT coalesce(max(seq), 0) FROM inbox);
