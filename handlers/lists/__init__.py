"""Lists that portals and pharmacies read: what our emails ask people to look at."""
