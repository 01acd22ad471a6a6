-- Each DEA number and NPI that a pharmacy has reported together, and the open account that they identify (rule 21).
-- account_id: the account that has the DEA number, or else the one that has the NPI. It is empty if there is neither.
-- counts_as, last_name and first_name are filled only for a match by NPI: the account's main number and its approved name.
CREATE TABLE prescriber_numbers (
    dea TEXT NOT NULL,
    npi TEXT NOT NULL,
    account_id TEXT NOT NULL DEFAULT '',
    counts_as TEXT NOT NULL DEFAULT '',
    last_name TEXT NOT NULL DEFAULT '',
    first_name TEXT NOT NULL DEFAULT '',
    PRIMARY KEY (dea, npi)
) {clustered};
CREATE INDEX prescriber_numbers_by_npi ON prescriber_numbers (npi);
CREATE INDEX prescriber_numbers_by_account ON prescriber_numbers (account_id);

INSERT INTO prescriber_numbers (dea, npi)
SELECT DISTINCT upper(trim(prescriber_dea)), trim(prescriber_npi) FROM dispensations
WHERE state = 'active' AND trim(prescriber_dea) <> '' AND trim(prescriber_npi) <> '';

-- The projection finds the accounts and counts all patients again. Alerts that it finds in earlier fills alone are not emailed.
UPDATE projections SET numbers = '' WHERE name = 'treatments';
UPDATE projections SET passed_seq = (SELECT coalesce(rebuild_to, passed_seq) FROM projections WHERE name = 'treatments')
WHERE name = 'earlier_alerts';
