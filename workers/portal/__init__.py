"""The reference portal: pages for people, built on the public messages alone. It has no rules and no database."""
