-- Each fill moved its treatment in the old index. SQLite then wrote two more pages. No fill changes the new index.
-- Its condition keeps other queries from choosing it. PostgreSQL keeps the old index: its tables are too large to read daily.
{sqlite_only} DROP INDEX treatments_due;
{sqlite_only} CREATE INDEX treatments_by_prescriber ON treatments (prescriber) WHERE prescriber <> '';
