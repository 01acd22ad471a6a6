-- name: put
-- Rule 44: A new entry for a package or product replaces the old one.
INSERT INTO drugs (ndc, name, schedule, class, monitoring, for_animals, ingredient, strength, form, loaded_at,
    amounts, route, release, is_sedative, is_hidden, source)
VALUES (:ndc, :name, :schedule, :class, :monitoring, :for_animals, :ingredient, :strength, :form, :loaded_at,
    :amounts, :route, :release, :is_sedative, :is_hidden, :source)
ON CONFLICT (ndc) DO UPDATE SET name = excluded.name, schedule = excluded.schedule, class = excluded.class,
    monitoring = excluded.monitoring, for_animals = excluded.for_animals, ingredient = excluded.ingredient,
    strength = excluded.strength, form = excluded.form, loaded_at = excluded.loaded_at, amounts = excluded.amounts,
    route = excluded.route, release = excluded.release, is_sedative = excluded.is_sedative,
    is_hidden = excluded.is_hidden, source = excluded.source

-- name: among
-- The entries with these numbers.
SELECT ndc, name, schedule, class, monitoring, for_animals, ingredient, strength, form,
    amounts, route, release, is_sedative, is_hidden, source, loaded_at FROM drugs
WHERE ndc {in texts :numbers}

-- name: any
-- Whether the table has entries. If not, the programme does not check drugs.
SELECT ndc FROM drugs LIMIT 1

-- name: listed
-- All drugs by number, page by page. An empty schedule selects all.
SELECT ndc, name, schedule, class, monitoring, for_animals, ingredient, strength, form,
    amounts, route, release, is_sedative, is_hidden, source, loaded_at FROM drugs
WHERE ndc > :after AND (:schedule = '' OR schedule = :schedule) ORDER BY ndc LIMIT :limit

-- name: last_change
SELECT changed_at FROM drug_changes

-- name: take_turn
-- Changes 0 rows if the table has changed since it was read. Other changes wait until this transaction ends.
INSERT INTO drug_changes (no, changed_at) VALUES (1, :changed_at)
ON CONFLICT (no) DO UPDATE SET changed_at = excluded.changed_at WHERE drug_changes.changed_at = :seen

-- name: remove
DELETE FROM drugs WHERE ndc = :ndc

-- name: cover
-- Keeps the entry that a correction replaces. An earlier one must be removed first.
INSERT INTO covered_drugs (ndc, name, schedule, class, monitoring, for_animals, ingredient, strength, form, loaded_at,
    amounts, route, release, is_sedative, is_hidden, source)
VALUES (:ndc, :name, :schedule, :class, :monitoring, :for_animals, :ingredient, :strength, :form, :loaded_at,
    :amounts, :route, :release, :is_sedative, :is_hidden, :source)

-- name: uncover
DELETE FROM covered_drugs WHERE ndc = :ndc

-- name: covered
SELECT ndc, name, schedule, class, monitoring, for_animals, ingredient, strength, form,
    amounts, route, release, is_sedative, is_hidden, source, loaded_at FROM covered_drugs

-- name: put_unmonitored
INSERT INTO unmonitored_products (ndc, name) VALUES (:ndc, :name) ON CONFLICT (ndc) DO UPDATE SET name = excluded.name

-- name: remove_unmonitored
DELETE FROM unmonitored_products WHERE ndc = :ndc

-- name: all_unmonitored
SELECT ndc, name FROM unmonitored_products

-- name: unmonitored
-- The products with these numbers that have no monitored substance.
SELECT ndc, name FROM unmonitored_products WHERE ndc {in texts :numbers}
UNION ALL
SELECT ndc, name FROM other_products
WHERE ndc {in texts :numbers} AND kind = 'bulk'

-- name: others
SELECT ndc, name, kind FROM other_products

-- name: put_other
INSERT INTO other_products (ndc, name, kind) VALUES (:ndc, :name, :kind)
ON CONFLICT (ndc) DO UPDATE SET name = excluded.name, kind = excluded.kind

-- name: remove_other
DELETE FROM other_products WHERE ndc = :ndc

-- name: of_labeler
-- All that is listed of one labeler. Only monitored drugs have a source.
SELECT ndc, source, schedule FROM drugs WHERE ndc > :labeler AND ndc <= :last
UNION ALL SELECT ndc, source, schedule FROM covered_drugs WHERE ndc > :labeler AND ndc <= :last
UNION ALL SELECT ndc, '', '' FROM unmonitored_products WHERE ndc > :labeler AND ndc <= :last
UNION ALL SELECT ndc, '', '' FROM other_products WHERE ndc > :labeler AND ndc <= :last

-- name: any_bulk
SELECT ndc FROM drugs WHERE source = 'bulk' LIMIT 1

-- name: last_loads
-- When each source was last loaded, or NULL.
SELECT (SELECT max(loaded_at) FROM drugs WHERE source = 'directory') AS directory,
    (SELECT max(loaded_at) FROM drugs WHERE source = 'operator') AS operator,
    (SELECT max(loaded_at) FROM drugs WHERE source = 'example') AS example,
    (SELECT max(loaded_at) FROM drugs WHERE source = 'earlier') AS earlier

-- name: dispensed
-- The number of active records for each product or list of ingredients, among those received on some days.
SELECT CASE WHEN ingredients = '' THEN product_id ELSE ingredients END AS products, count(*) AS fills,
    max(filled_on) AS last_filled_on
FROM dispensations WHERE received_on >= :received_from AND received_on <= :received_to AND state = 'active'
GROUP BY 1

-- name: submitted
-- The subquery hides the day from PostgreSQL's planner, which would scan the whole table for the day of an import.
SELECT CASE WHEN ingredients = '' THEN product_id ELSE ingredients END AS products, count(*) AS fills,
    max(filled_on) AS last_filled_on
FROM dispensations
WHERE received_on = (SELECT CAST(:day AS TEXT)) AND CASE WHEN said_at LIKE '0%' THEN 1 ELSE 0 END = 0 AND state = 'active'
GROUP BY 1
