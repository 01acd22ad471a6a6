-- Rule 99: the date of death in a medical examiner's request. Its report may follow later, after a choice among patients.
ALTER TABLE history_requests ADD COLUMN died_on TEXT;
