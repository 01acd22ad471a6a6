"""Show a patient report inside an electronic health record system (EHR), using the SMART EHR launch (rule 123)."""
