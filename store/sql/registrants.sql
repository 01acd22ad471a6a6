-- name: among
-- The particulars of pharmacies with these numbers.
SELECT number, dea, npi, name, phone, address, said_at FROM registrants
WHERE number {in texts :numbers}

-- name: put
-- Stores newer particulars. Older ones change nothing.
INSERT INTO registrants (number, dea, npi, name, phone, address, said_at, seq)
VALUES (:number, :dea, :npi, :name, :phone, :address, :said_at, :seq)
ON CONFLICT (number) DO UPDATE SET dea = excluded.dea, npi = excluded.npi, name = excluded.name, phone = excluded.phone,
    address = excluded.address, said_at = excluded.said_at, seq = excluded.seq
WHERE registrants.said_at <= excluded.said_at
