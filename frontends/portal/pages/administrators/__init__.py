"""Pages for the program's administrators and support staff."""
