"""Render a patient report (a prescription history) as a page for screen, paper and fax, or as plain text."""
