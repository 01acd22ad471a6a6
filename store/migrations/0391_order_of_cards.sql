-- The message that wrote a card. Of two lists with the same time, the one that was received later counts (rule 101).
ALTER TABLE cards ADD COLUMN seq BIGINT;
