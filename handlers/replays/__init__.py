"""Keep a retried, replayed or woken message from undoing a decision that was received later (rule 20)."""
