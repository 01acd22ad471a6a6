-- Logical replication rejects an update of a table that has no primary key, unless an index identifies its rows.
{postgres_only} ALTER TABLE dispensations REPLICA IDENTITY USING INDEX dispensations_identity;
