"""The reference web portal. It uses only the public messages, and has no business rules and no database.

Its comments call the workers the *back end*. ``pages/__init__.py`` explains how a page works.
"""
