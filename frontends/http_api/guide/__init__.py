"""Documentation pages for developers of portals and pharmacy systems, served by the HTTP API."""
