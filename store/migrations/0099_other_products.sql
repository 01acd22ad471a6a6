-- Products that the FDA lists, and that are in neither drugs nor unmonitored_products. A row in those goes first.
-- kind: bulk (an unfinished product without a monitored substance), or unjudged (a finished one that may have one).
CREATE TABLE other_products (
    ndc TEXT PRIMARY KEY,
    name TEXT NOT NULL,
    kind TEXT NOT NULL
);
