"""Store pharmacies' reports when they come faster than they are processed, and queue them fairly by sender."""
