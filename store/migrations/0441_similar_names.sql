-- Rule 107: The names under which prescribers have searched. seq is the first message that had the name.
CREATE TABLE searched_names (
    born_on TEXT NOT NULL,
    last_name TEXT NOT NULL,
    first_name TEXT NOT NULL,
    sounds TEXT NOT NULL,
    seq BIGINT NOT NULL,
    PRIMARY KEY (born_on, last_name, first_name)
) {clustered};
CREATE INDEX searched_names_by_sound ON searched_names (sounds, born_on);
CREATE INDEX searched_names_by_message ON searched_names (seq);

-- The key of a reported patient, and the key of a searched name that differs from it only by a typo or a nickname.
CREATE TABLE similar_names (
    patient_key TEXT NOT NULL,
    also_key TEXT NOT NULL,
    PRIMARY KEY (patient_key, also_key)
) {clustered};
CREATE INDEX similar_names_by_searched_key ON similar_names (also_key);
