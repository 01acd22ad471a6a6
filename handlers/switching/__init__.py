"""Import data from a state's previous system, and export it again (rule 130). An imported row causes no email or event."""
