-- 1 if the pending check only repairs the marks that an earlier release left (rule 43).
ALTER TABLE program_numbers ADD COLUMN is_repair BIGINT NOT NULL DEFAULT 0;
