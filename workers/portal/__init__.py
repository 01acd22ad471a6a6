"""The reference web portal. It uses only the public messages, and has no business rules and no database."""
