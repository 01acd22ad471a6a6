-- Rule 107: A search also excuses a missed review if the pharmacy reports the same name with an unknown sex. The projection links
-- the names of each message that it reads, so these names move to the next unread message and are linked again.
UPDATE searched_names SET seq = (SELECT passed_seq + 1 FROM projections WHERE name = 'treatments')
WHERE seq <= (SELECT passed_seq FROM projections WHERE name = 'treatments')
    AND (sounds, born_on) IN (SELECT sounds, born_on FROM patient_identities WHERE is_animal = 0 AND gender NOT IN ('F', 'M'));
