"""Parse a submission, and find its errors and warnings (rules 43 to 49).

A ``Finding`` is a failed check. It becomes a *fault* (an error or a warning) unless the program has turned the check off.

1. ``parsing.py`` (ASAP) and ``record_lists.py`` (JSON) run the checks that need no database. ``salvage.py`` reads what it can
   from a file that fails them as a whole.
2. ``register_checks.py`` runs the checks that need the register or the drug table, and ``apply_checks.py`` decides from their
   findings which records to store.
3. ``comparison.py`` runs after the records are stored, and warns about fills that are not in effect as they were sent.
"""
