-- Rule 107: Release 0.18.0 took all reviews of an imported batch for one search, and so listed missed reviews that a search under a
-- similar name excuses. If the site has imported reviews, the catch-up recounts the patients who have a similar name on file.
INSERT INTO stale_patients (patient_key, marks, since_on)
SELECT DISTINCT s.patient_key, 0, '' FROM similar_names AS s
WHERE EXISTS (SELECT 1 FROM inbox WHERE kind = 'import.reviews') OR EXISTS (SELECT 1 FROM inbox_tally WHERE kind = 'import.reviews')
ON CONFLICT (patient_key) DO UPDATE SET since_on = '';
