"""Pages for people who are registering."""
