-- Earlier releases would lose or misread what 0.19.0 stores, so they refuse to start on this database.
UPDATE oldest_release SET version = '0.19.0';
