"""Pages for pharmacies and practices that report dispensations."""
