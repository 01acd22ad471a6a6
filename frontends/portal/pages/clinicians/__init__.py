"""Pages for prescribers, pharmacists and their delegates."""
