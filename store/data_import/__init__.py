"""The queries for importing data from a state's previous system, and for exporting it again."""
