"""Send e-mails, events and answers."""
