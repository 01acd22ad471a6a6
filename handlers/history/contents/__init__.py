"""Build the patient report that one reader gets (rules 88 to 93, 98, 104).

An *indicator* is a period in which a risk threshold was reached, and a *fact* is a clinical remark that no indicator covers. A
*caution* warns that data may be incomplete or wrong, and records that arrived after ``complete_to`` may be missing.

1. ``report.py`` puts the report together.
2. ``supplies.py`` loads the fills, and ``visibility.py`` decides which of them the reader may see.
3. ``fills.py``, ``people.py``, ``pharmacies.py``, ``indicators.py``, ``facts.py`` and ``cautions.py`` each write one part.
4. ``awaited_fills.py`` finds the patient's rejected records, with the help of ``awaited_owners.py``.
   ``rejected_records.py`` decides which results they could change.
5. ``oversight.py`` adds who has seen the patient, and ``cases.py`` keeps open investigations out of the patient's own copy.
"""
