-- Earlier releases expected no backups of PostgreSQL. The time for the first one begins with the next check of the journal.
{postgres_only} UPDATE journal_coverage SET watched_format = 0;
