-- name: put
-- Rule 44: A new entry for a package or product replaces the old one.
INSERT INTO drugs (ndc, name, schedule, class, monitoring, for_animals, ingredient, strength, form, loaded_at,
    amounts, route, release, is_sedative, is_hidden)
VALUES (:ndc, :name, :schedule, :class, :monitoring, :for_animals, :ingredient, :strength, :form, :loaded_at,
    :amounts, :route, :release, :is_sedative, :is_hidden)
ON CONFLICT (ndc) DO UPDATE SET name = excluded.name, schedule = excluded.schedule, class = excluded.class,
    monitoring = excluded.monitoring, for_animals = excluded.for_animals, ingredient = excluded.ingredient,
    strength = excluded.strength, form = excluded.form, loaded_at = excluded.loaded_at, amounts = excluded.amounts,
    route = excluded.route, release = excluded.release, is_sedative = excluded.is_sedative,
    is_hidden = excluded.is_hidden

-- name: among sqlite
-- The entries with these numbers.
SELECT ndc, name, schedule, class, monitoring, for_animals, ingredient, strength, form,
    amounts, route, release, is_sedative, is_hidden FROM drugs
WHERE ndc IN (SELECT value FROM json_each(:numbers))

-- name: among postgres
SELECT ndc, name, schedule, class, monitoring, for_animals, ingredient, strength, form,
    amounts, route, release, is_sedative, is_hidden FROM drugs
WHERE ndc IN (SELECT jsonb_array_elements_text(CAST(:numbers AS jsonb)))

-- name: any
-- Whether the table has entries. If not, the programme does not check drugs.
SELECT ndc FROM drugs LIMIT 1

-- name: listed
-- All drugs by number, page by page. An empty schedule selects all.
SELECT ndc, name, schedule, class, monitoring, for_animals, ingredient, strength, form,
    amounts, route, release, is_sedative, is_hidden FROM drugs
WHERE ndc > :after AND (:schedule = '' OR schedule = :schedule) ORDER BY ndc LIMIT :most
