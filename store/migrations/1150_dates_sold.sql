-- Rule 54: The date sold, so that counting a treatment need not read its records' texts. It does read them where this is NULL.
ALTER TABLE patient_records ADD COLUMN sold_on TEXT;
