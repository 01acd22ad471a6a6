"""List the fills of one ``Subject``, which is a prescriber or a pharmacy (rules 96, 100, 102).

1. ``activity.py`` has the handler, and ``subjects.py`` finds out whom a request means.
2. ``_subject_fills.py`` reads the fills, and ``prescriber_fills.py`` selects those of the named prescriber.
3. ``approved_activity.py`` gives an investigator the report after an approval, and ``subject_warnings.py`` warns the
   administrator who decides on it.
"""
