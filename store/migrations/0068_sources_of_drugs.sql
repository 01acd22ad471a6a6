-- Where a drug came from: directory (the FDA's), operator (a correction), example, or earlier (before this column).
ALTER TABLE drugs ADD COLUMN source TEXT NOT NULL DEFAULT 'earlier';
CREATE INDEX drugs_by_source ON drugs (source, loaded_at);

UPDATE drugs SET source = 'example'
WHERE substr(name, 1, 8) = 'EXAMPLE ' AND (ndc, strength) IN (VALUES
    ('000930058', '50 mg'), ('004060512', '5 mg'), ('002282078', '1 mg'), ('005910240', '2 mg'), ('634810623', '10 mg'),
    ('999010001', '20 mg'), ('999010002', '20.25 mg/1.25 g'), ('999010003', '10/100 mg/5 mL'), ('999010004', '300 mg'),
    ('999010005', '4 mg'), ('999010006', '100 units/mL'), ('999010007', '1 mg'), ('999010008', ''),
    ('99901000120', '20 mg'));

-- The rows of one load have the same time. A small load after the last large one was somebody's corrections.
UPDATE drugs SET source = 'operator'
WHERE source = 'earlier' AND loaded_at > (
    SELECT max(large.loaded_at) FROM (SELECT loaded_at FROM drugs GROUP BY loaded_at HAVING count(*) >= 500) AS large);

-- package.txt only ever copied products. A package without a product, or unlike a product that was there, was typed.
UPDATE drugs SET source = 'operator'
WHERE source = 'earlier' AND length(ndc) >= 11 AND NOT EXISTS (
    SELECT 1 FROM drugs AS p
    WHERE p.ndc = substr(drugs.ndc, 1, length(drugs.ndc) - 2) AND (p.loaded_at > drugs.loaded_at OR (
        p.name = drugs.name AND p.schedule = drugs.schedule AND p.class = drugs.class AND p.monitoring = drugs.monitoring
        AND p.for_animals = drugs.for_animals AND p.ingredient = drugs.ingredient AND p.strength = drugs.strength
        AND p.form = drugs.form)));

-- The entries that corrections have replaced. They come back when a correction is taken back.
CREATE TABLE covered_drugs (
    ndc TEXT PRIMARY KEY,
    name TEXT NOT NULL,
    schedule TEXT NOT NULL,
    class TEXT NOT NULL,
    monitoring TEXT NOT NULL,
    for_animals BIGINT NOT NULL,
    ingredient TEXT NOT NULL,
    strength TEXT NOT NULL,
    form TEXT NOT NULL,
    loaded_at TEXT NOT NULL,
    amounts TEXT NOT NULL,
    route TEXT NOT NULL,
    release TEXT NOT NULL,
    is_sedative BIGINT NOT NULL,
    is_hidden BIGINT NOT NULL,
    source TEXT NOT NULL
);

-- Products that the directory lists without a monitored substance. A row in drugs goes first.
CREATE TABLE unmonitored_products (
    ndc TEXT PRIMARY KEY,
    name TEXT NOT NULL
);

-- Its one row keeps a change of the drugs from overwriting another that ran at the same time.
CREATE TABLE drug_changes (
    no BIGINT PRIMARY KEY,
    changed_at TEXT NOT NULL
);
