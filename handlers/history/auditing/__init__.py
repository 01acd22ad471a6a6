"""Show administrators who has searched for whom, and find unusual searches (rules 115, 119, 124).

1. ``audits.py`` lists the searches by one user or for one patient. ``audit_omissions.py`` states what such a list lacks.
2. ``patterns.py`` finds the unusual searches of a day. It uses ``treating.py`` for users who look at patients whom they do not
   treat, and ``misses.py`` for those who guess.
3. ``findings.py`` remembers what the daily email has found, until an administrator has dealt with it.
"""
