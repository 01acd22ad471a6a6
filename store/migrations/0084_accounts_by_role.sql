-- E-mails for administrators go to every active Admin account.
CREATE INDEX accounts_active_by_role ON accounts (role, no) WHERE state = 'active';
