-- In a state's database, a search for each month costs ten times as much as one search for the patient.
-- The expressions keep the planner from taking the primary key instead, which looks as good while the table is small.
{postgres_only} CREATE INDEX patient_records_by_patient ON patient_records ((patient_key || ''), (month + 0));
