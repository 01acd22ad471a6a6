-- The days on which a dispenser has an accepted record that was filled or sold (rule 42). fills counts the records by their
-- date filled, each when it was first stored.
CREATE TABLE dispenser_days (
    dispenser TEXT NOT NULL,
    day TEXT NOT NULL,
    fills BIGINT NOT NULL,
    PRIMARY KEY (dispenser, day)
) {clustered};

-- Nine weeks of earlier records are enough to show each dispenser's weekends and its usual volume.
INSERT INTO dispenser_days (dispenser, day, fills)
SELECT n.dispenser, d.filled_on, count(*)
FROM dispensations AS d JOIN dispenser_numbers AS n ON n.number = d.dispenser
WHERE d.state = 'active' AND d.received_on >= (
    SELECT min(received_on) FROM (SELECT DISTINCT received_on FROM dispensations ORDER BY received_on DESC LIMIT 63) AS days)
GROUP BY n.dispenser, d.filled_on;

-- A JSON list of the weekdays on which the dispenser is always closed. Monday is 0.
ALTER TABLE dispensers ADD COLUMN closed_weekdays TEXT NOT NULL DEFAULT '[]';

-- A closed dispenser can still have gaps, so the follow-up also pages through those that dispensers_by_cover leaves out.
CREATE INDEX dispensers_by_kind ON dispensers (kind, covered_to, dispenser);
