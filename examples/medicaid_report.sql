-- Queries for Medicaid's annual report, on the table of `pmp export study`. Change the dates and the state as needed.
-- docs/operations/study.md shows how to run them. They do not hide small counts.

-- Select the fills that Medicaid paid for.
CREATE VIEW medicaid AS
SELECT * FROM study WHERE payment_type = '02' AND animal = 'no' AND state IN ('CT', '');

-- Prescribers who checked. One prescriber's prescriptions for one patient on one day need one review.
WITH fills AS (
  SELECT * FROM medicaid WHERE filled_on BETWEEN '2025-10-01' AND '2026-09-30'
), reviews AS (
  SELECT prescriber, max(review_made = 'yes') AS is_made
  FROM fills WHERE review_made <> ''
  GROUP BY prescriber, patient, coalesce(nullif(written_on, ''), filled_on)
), prescribers AS (
  SELECT count(*) AS needed, sum(is_made) AS made FROM reviews GROUP BY prescriber
)
SELECT count(*) AS prescribers,
  round(100.0 * avg(made > 0), 1) AS percent_who_ever_checked,
  round(100.0 * avg(made = needed), 1) AS percent_who_always_checked,
  sum(needed) AS reviews_needed,
  sum(made) AS reviews_made,
  (SELECT count(*) FROM fills WHERE review_needed <> 'no' AND review_made = '') AS fills_unknown
FROM prescribers;

-- Daily MME per enrollee. A patient's dose is averaged over the days with an opioid. Fills that could not be assessed are
-- left out, and the last column counts their patients.
WITH RECURSIVE days(patient, mme, day, last_day) AS (
  SELECT patient, CAST(daily_mme AS REAL), filled_on, date(filled_on, (days_covered - 1) || ' days')
  FROM medicaid WHERE drug_class LIKE '%opioid%' AND not_assessed = ''
  UNION ALL
  SELECT patient, mme, date(day, '+1 day'), last_day FROM days WHERE day < last_day
), patients AS (
  SELECT sum(mme) AS total_mme, sum(mme) / count(DISTINCT day) AS daily_mme
  FROM days WHERE day BETWEEN '2025-10-01' AND '2026-09-30' GROUP BY patient
)
SELECT count(*) AS opioid_patients,
  round(sum(total_mme)) AS total_mme,
  round(avg(daily_mme), 1) AS mean_daily_mme,
  sum(round(daily_mme, 6) >= 90) AS patients_at_90_or_more,
  (SELECT count(DISTINCT patient) FROM medicaid WHERE not_assessed <> '') AS patients_not_assessed
FROM patients;

-- Drug types by age group.
SELECT CASE
    WHEN age = '' THEN 'unknown'
    WHEN CAST(age AS INTEGER) < 19 THEN '0-18'
    WHEN CAST(age AS INTEGER) < 65 THEN '19-64'
    ELSE '65+'
  END AS age_group,
  coalesce(nullif(drug_class, ''), 'unknown') AS drug_type,
  count(DISTINCT patient) AS patients,
  count(*) AS fills,
  round(avg(nullif(days_supply, '')), 1) AS mean_days_supply
FROM medicaid
WHERE filled_on BETWEEN '2025-10-01' AND '2026-09-30' AND schedule <> 'none'
GROUP BY age_group, drug_type ORDER BY age_group, drug_type;
