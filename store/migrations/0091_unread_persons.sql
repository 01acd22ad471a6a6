-- Rule 90: A search finds a birth date among the records of a message without reading the others. The index still begins with the
-- message, so the entries of one file stay close together.
-- A large PostgreSQL site can build it before the upgrade: see docs/operations/upgrade.md.
CREATE INDEX IF NOT EXISTS dispensations_by_message_and_birth ON dispensations (seq, patient_born_on);
DROP INDEX dispensations_by_message;

-- Rule 90: The patients of each file, list and import that the projection has not read yet, sorted by a number for the sound of
-- their names. A row holds the numbers up to upto_sound as JSON, and the last row of a message has the greatest one.
CREATE TABLE unread_persons (
    seq BIGINT NOT NULL,
    upto_sound BIGINT NOT NULL,
    persons TEXT NOT NULL,
    PRIMARY KEY (seq, upto_sound)
);
CREATE INDEX unread_persons_messages ON unread_persons (seq) WHERE upto_sound = 2147483647;
