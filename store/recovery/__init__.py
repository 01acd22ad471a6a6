"""The changes of each transaction for the journal, and how far a store has come in it."""
