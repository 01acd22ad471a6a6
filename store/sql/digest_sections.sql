-- name: latest
SELECT for_date, found FROM digest_sections WHERE place IN (:place, :later_place) ORDER BY for_date DESC, place DESC LIMIT 1
