-- Staff read ended tickets and cases page by page, and investigators their own cases.
CREATE INDEX tickets_ended ON tickets (state, (opened_at || ' ' || number)) WHERE state <> 'open';
CREATE INDEX conduct_cases_closed ON conduct_cases ((reported_at || ' ' || reference)) WHERE state = 'closed';
CREATE INDEX cases_by_account ON cases (account_id, no);

-- The address by which a reporter named the person. It is kept even if no account has it (rule 25).
ALTER TABLE conduct_cases ADD COLUMN account_email TEXT;
