"""Store what a state brings from its earlier system (rule 130). Nothing here sends an e-mail or an event for a row."""
