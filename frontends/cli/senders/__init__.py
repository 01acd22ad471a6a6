"""Commands for pharmacies and developers who send files and messages."""
