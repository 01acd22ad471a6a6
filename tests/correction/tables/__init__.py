"""The two table tests: the same facts give the same result, in any form and in any order.

A row of ``test_forms.py`` or ``test_order.py`` changes one thing in a short story. For example, the pharmacies give only their
NPI, or the drug table is loaded after the fills. Users must then see what they see in the usual story, except for the differences
that the row cites.

- ``facts.py`` has the people, dispensers and records, and ``story.py`` says what happens when.
- ``channels.py`` sends records as ASAP, as JSON or in an import.
- ``views.py`` reads what users see, and ``rows.py`` compares that. ``cited.py`` has the differences that are intended.
"""
