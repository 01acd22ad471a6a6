"""Show an answer about a patient's history as a page for screen, paper and fax, or as plain text."""
