-- The console shows what has become of the dead letters of a cause.
CREATE INDEX dead_letters_resolved ON dead_letters (cause) WHERE resolved_at IS NOT NULL;
