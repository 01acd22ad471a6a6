"""Store pharmacies' submissions when they arrive faster than they are processed, and queue them fairly by sender."""
