-- Finds the pharmacy whose records are stored under a number that the registry lacks (rule 48).
CREATE INDEX other_sites_by_number ON other_sites (number);
