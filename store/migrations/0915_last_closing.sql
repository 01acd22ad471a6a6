-- Rule 41: The day on which a dispenser had closed before it last started again.
ALTER TABLE dispensers ADD COLUMN last_closed_on TEXT;
