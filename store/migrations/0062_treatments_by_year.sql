-- PostgreSQL changes a row on its page if the page has room and no indexed column changes. Then it writes no index at all.
-- Each fill changed the last day in the old index. The year of that day changes rarely. Treatments without a duty have none.
{postgres_only} DROP INDEX treatments_due;
{postgres_only} ALTER TABLE treatments SET (fillfactor = 90), ADD COLUMN duty_ends_in TEXT
{postgres_only}     GENERATED ALWAYS AS (CASE WHEN due_on IS NOT NULL THEN substr(ends_on, 1, 4) END) STORED;
{postgres_only} CREATE INDEX treatments_by_year ON treatments (duty_ends_in, prescriber) WHERE duty_ends_in IS NOT NULL;
{postgres_only} ANALYZE treatments;
