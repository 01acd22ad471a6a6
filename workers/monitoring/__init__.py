"""Serve the health checks and metrics of all roles, from a snapshot of the database that the console shares."""
