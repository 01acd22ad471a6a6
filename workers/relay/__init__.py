"""The relay sends what committed transactions have left in the outbox table: emails, events and replies."""
