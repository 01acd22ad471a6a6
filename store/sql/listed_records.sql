-- name: page
-- Each state has its own range of the index. One statement reads both, so that it misses no record that is being voided.
-- A moved record lives on under another key. A portal that passes on a contact's file is not the sender of its records.
WITH candidates AS NOT MATERIALIZED (
    SELECT {d.fill_key}, d.state, d.basis, d.seq FROM dispensations AS d
    WHERE d.filled_on BETWEEN :from_on AND :to_on AND d.marks <> 'moved'
        AND (d.filled_on, d.prescription_number, d.fill_number, d.quantity, d.partial_fill)
            > (:filled_on, :prescription_number, :fill_number, :quantity, :partial_fill)
        AND (:takes_any_sender = 1 OR (
            SELECT count(*) FROM (SELECT d.seq UNION ALL SELECT d.confirmed_seq
                UNION ALL SELECT v.seq FROM dispensation_versions AS v WHERE {v.fill_key = d.fill_key}) AS sent
            WHERE coalesce(
                (SELECT max(CASE s.contact WHEN '' THEN s.sender ELSE '' END) FROM submissions AS s WHERE s.seq = sent.seq),
                (SELECT i.sender FROM inbox AS i WHERE i.seq = sent.seq),
                (SELECT o.sender FROM origins AS o WHERE o.seq = sent.seq)) {in texts :senders}) > 0)
        AND (CAST(:owner AS TEXT) = '' OR :owner = coalesce(
            (SELECT h.dispenser FROM number_holders AS h
                WHERE h.number = d.dispenser AND h.state = 'held' AND h.since_seq <= d.seq
                    AND (SELECT count(*) FROM dispensation_versions AS v WHERE {v.fill_key = d.fill_key} AND v.seq < h.since_seq) = 0
                ORDER BY h.since_seq DESC LIMIT 1),
            (SELECT n.dispenser FROM dispenser_numbers AS n WHERE n.number = d.dispenser))))
SELECT {page.fill_key}, page.state, page.basis,
    (SELECT max(s.transaction_control) FROM submissions AS s WHERE s.seq = page.seq) AS transaction_control,
    coalesce((SELECT i.sender FROM inbox AS i WHERE i.seq = page.seq),
        (SELECT o.sender FROM origins AS o WHERE o.seq = page.seq)) AS sender,
    coalesce((SELECT i.message_id FROM inbox AS i WHERE i.seq = page.seq),
        (SELECT o.message_id FROM origins AS o WHERE o.seq = page.seq)) AS message_id,
    coalesce((SELECT i.received_at FROM inbox AS i WHERE i.seq = page.seq),
        (SELECT o.received_at FROM origins AS o WHERE o.seq = page.seq)) AS received_at
FROM (
    SELECT * FROM (SELECT * FROM candidates WHERE state || ' ' || dispenser = 'active ' || :dispenser
        ORDER BY filled_on, prescription_number, fill_number, quantity, partial_fill LIMIT :limit) AS active
    UNION ALL
    SELECT * FROM (SELECT * FROM candidates WHERE state || ' ' || dispenser = 'voided ' || :dispenser
        ORDER BY filled_on, prescription_number, fill_number, quantity, partial_fill LIMIT :limit) AS voided
    ORDER BY filled_on, prescription_number, fill_number, quantity, partial_fill LIMIT :limit) AS page
ORDER BY page.filled_on, page.prescription_number, page.fill_number, page.quantity, page.partial_fill

-- name: first_reportable_day
SELECT min((
    SELECT filled_on FROM dispensations WHERE state || ' ' || dispenser = 'active ' || asked.value
        AND filled_on BETWEEN :from_on AND :to_on AND marks NOT LIKE '%not_reportable%' AND marks NOT LIKE '%exempt:%'
    ORDER BY filled_on LIMIT 1
)) AS filled_on
FROM {texts :numbers} AS asked

-- name: uncorrected
SELECT dispenser, prescription_number, filled_on FROM open_errors
WHERE corrected_at IS NULL AND problem = 'records' AND dispenser {in texts :numbers} AND (dispenser <> '' OR sender = :sender)
