-- What the table of substances says about a drug. amounts is its strength as JSON: ingredient, milligrams, and in what.
-- Where amounts is '', the other four columns say nothing, and readers work them out from ingredient, strength and form.
ALTER TABLE drugs ADD COLUMN amounts TEXT NOT NULL DEFAULT '';
ALTER TABLE drugs ADD COLUMN route TEXT NOT NULL DEFAULT '';
ALTER TABLE drugs ADD COLUMN release TEXT NOT NULL DEFAULT '';
ALTER TABLE drugs ADD COLUMN is_sedative BIGINT NOT NULL DEFAULT 0;
ALTER TABLE drugs ADD COLUMN is_hidden BIGINT NOT NULL DEFAULT 0;
