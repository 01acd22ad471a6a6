-- The dates that an operator has confirmed with `pmp clock`. After a long gap, the daily jobs wait for one.
CREATE TABLE confirmed_dates (confirmed_on TEXT NOT NULL PRIMARY KEY);
