"""Decide which records belong to one person, and whom a search means (rules 28, 82 to 87, 117, 118).

For example, one pharmacy reports Robert Miller, and another reports Bob Miller with the same birth date, sex and address. The
spellings give two patient keys, so there are two patients. A search for Robert finds him as an exact match, and Bob after him. In
the background, ``duplicates.py`` compares their records, finds that they are probably one person, and stores a proposal. An
administrator merges the two. The records keep their keys, but both keys now lead to one patient ID.

Four ideas run through the package:

* A *patient key* is a keyed hash of both names, the birth date and the sex (or the ZIP code, if the sex is unknown). Normally it
  is also the patient's ID.
* *Namesakes* are different people with the same key, such as a John Paul Smith and a John Peter Smith who were born on one day.
  Their ``Traits`` (middle name, suffix and identity numbers) or addresses separate them. Each one's ID is the key and a suffix.
* A ``NameVariant`` is one way in which a person's details were written. Comparing two gives a score in ``bits``, of which each
  doubles the odds, and a ``likeness``: "same", "probable", "weak" or "none".
* A *proposal* asks an administrator to decide. A *possible match* suggests merging two patients, and a *mix-up* suggests telling
  apart the people under one ID. Either decision can be undone, because no record is changed.

A patient appears as an ``Identity`` in the search index, which is cheap to score, and as a ``LoadedPatient`` once their records
are loaded. A background job, the projection, keeps that index. Records that it has not reached are *unprojected* (or ``unread``),
and a search finds them through ``unprojected_records.py``.

Read the main modules in this order:

1. ``keys.py`` makes patient keys. Records with the same key normally belong to one patient.
2. ``comparison_levels.py`` and ``model.py`` score how likely it is that two records describe one person.
3. ``namesakes.py`` reads a record's traits, and ``namesake_groups.py`` groups records by them. ``lookup.py`` applies merges and
   separations, and ``persons.py`` combines both into patients.
4. ``search.py`` and ``matching.py`` find the patients that match a user's search, and ``hints.py`` adds similar ones.
5. ``duplicates.py`` and ``blocking_keys.py`` make proposals, and ``decisions.py`` handles the administrators' decisions.
6. ``merge_rule.py``, ``automatic_merges.py`` and ``merge_rechecks.py`` make automatic merges, if the site has turned them on, and
   undo those that the records no longer support. ``undone_merges.py`` finishes every undo.
7. ``corrections.py`` lets reviews and alerts follow a patient whose spelling a pharmacy has corrected.
"""
