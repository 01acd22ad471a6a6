-- name: keep
INSERT INTO quarter_figures (quarter, published) VALUES (:quarter, :published)
ON CONFLICT (quarter) DO UPDATE SET published = excluded.published

-- name: kept
SELECT published FROM quarter_figures WHERE quarter = :quarter

-- name: finish_mailing
INSERT INTO quarter_mailings (quarter, finished_on) VALUES (:quarter, :finished_on) ON CONFLICT DO NOTHING

-- name: mailing
SELECT finished_on FROM quarter_mailings WHERE quarter = :quarter

-- name: recipients sqlite
-- Active accounts, page by page. A reported specialty replaces that of the form.
SELECT a.no, a.account_id, a.email, a.first_name, a.last_name, a.role,
    coalesce(nullif(a.specialty, ''), r.applicant ->> 'specialty', '') AS specialty
FROM accounts AS a JOIN registrations AS r ON r.registration_id = a.account_id
WHERE a.state = 'active' AND a.no > :after ORDER BY a.no LIMIT :limit

-- name: recipients postgres
SELECT a.no, a.account_id, a.email, a.first_name, a.last_name, a.role,
    coalesce(nullif(a.specialty, ''), CAST(r.applicant AS jsonb) ->> 'specialty', '') AS specialty
FROM accounts AS a JOIN registrations AS r ON r.registration_id = a.account_id
WHERE a.state = 'active' AND a.no > :after ORDER BY a.no LIMIT :limit
