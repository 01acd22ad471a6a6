"""Commands that set up a site: the broker, keys, settings and the first administrator."""
