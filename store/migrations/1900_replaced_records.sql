-- Rule 118: A mix-up can be closed as corrected only if a pharmacy has revised or voided one of the patient's records.
CREATE INDEX dispensation_versions_by_birth ON dispensation_versions (patient_born_on, superseded_at) WHERE revision > 0;
