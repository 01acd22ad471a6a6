-- Files from before migration 0019 were all 'accepted', even with records in error. Their reports have no status, but the counts.
-- A pharmacy without records has sent a zero report, which counts as one part of the file.
-- The verdict and the report stay as they are, because the audit trail has their hashes.
-- PostgreSQL reads the counts with a pattern, because its JSON types refuse some texts that a report may quote.
UPDATE submissions
SET status = CASE WHEN counts.in_error < counts.parts THEN 'partly_accepted' ELSE 'refused' END
FROM (
    SELECT old.no,
        {sqlite_only} (SELECT sum(max(value ->> 'total', 1)) FROM json_each(old.report, '$.pharmacies')) AS parts,
        {sqlite_only} (SELECT sum(value ->> 'with_errors') FROM json_each(old.report, '$.pharmacies')) AS in_error
        {postgres_only} (SELECT sum(greatest(n[1]::bigint, 1)) FROM regexp_matches(old.report, '"total": ?(\d+)', 'g') AS n) AS parts,
        {postgres_only} (SELECT sum(n[1]::bigint) FROM regexp_matches(old.report, '"with_errors": ?(\d+)', 'g') AS n) AS in_error
    FROM submissions AS old
    WHERE old.status = 'accepted' AND old.verdict IN ('accepted', 'test') AND old.report NOT LIKE '%"status":%'
) AS counts
WHERE counts.no = submissions.no AND counts.in_error > 0;

-- Pharmacies that have not reported since migration 0027 get their particulars from their newest record in JSON that has any.
-- A record from an ASAP file is stored without its PHA segment, so the next file brings those.
INSERT INTO registrants (number, dea, npi, name, phone, address, said_at, seq)
WITH sent AS MATERIALIZED (
    SELECT dispenser, said_at, seq, CAST(replace(original, '\u0000', '\u0020') AS {json}) -> 'dispenser' AS pharmacy
    FROM dispensations
    WHERE dispenser IN (SELECT dispenser FROM dispensations EXCEPT SELECT number FROM registrants)
        -- JSON begins with a brace.
        {sqlite_only} AND unicode(original) = 123
        {postgres_only} AND ascii(original) = 123
), particulars AS (
    SELECT dispenser, said_at, seq,
        upper(trim(coalesce(pharmacy ->> 'dea', ''))) AS dea,
        trim(coalesce(pharmacy ->> 'npi', '')) AS npi,
        trim(coalesce(pharmacy ->> 'name', '')) AS name,
        trim(coalesce(pharmacy -> 'details' ->> 'phone', '')) AS phone,
        substr(
            coalesce(', ' || nullif(trim(pharmacy -> 'details' ->> 'address'), ''), '')
            || coalesce(', ' || nullif(trim(pharmacy -> 'details' ->> 'address_2'), ''), '')
            || coalesce(', ' || nullif(trim(pharmacy -> 'details' ->> 'city'), ''), '')
            || coalesce(', ' || nullif(trim(
                trim(coalesce(pharmacy -> 'details' ->> 'state', '')) || ' ' || trim(coalesce(pharmacy -> 'details' ->> 'zip', ''))
            ), ''), ''),
            3
        ) AS address
    FROM sent
), ranked AS (
    SELECT particulars.*, row_number() OVER (PARTITION BY dispenser ORDER BY said_at DESC, seq DESC) AS place
    FROM particulars WHERE name <> '' OR phone <> ''
)
SELECT dispenser, dea, npi, name, phone, address, said_at, seq FROM ranked WHERE place = 1
ON CONFLICT (number) DO NOTHING;
