"""Pages for investigators and the medical marijuana registry."""
