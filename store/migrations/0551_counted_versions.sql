-- Whether the audit trail has counted this version, so that `pmp prove` notices its deletion. Earlier releases counted none.
ALTER TABLE dispensation_versions ADD COLUMN is_counted BIGINT NOT NULL DEFAULT 0;
