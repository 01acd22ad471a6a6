"""Decide which records belong to one person, and whom a search means (rules 28, 82 to 87, 117, 118).

For example, one pharmacy reports Robert Miller, and another reports Bob Miller with the same birth date, sex and address. The
spellings give two patient keys, so there are two patients. A search for Robert finds him as an exact match, and Bob after him. In
the background, ``duplicates.py`` compares their records, finds that they are probably one person, and stores a proposal. An
administrator merges the two. The records keep their keys, but both keys now lead to one patient ID.

Words with a special meaning:

* A *patient key* is a keyed hash of both names, the birth date and the sex (or the ZIP code, if the sex is unknown).
* *Namesakes* are different people with the same key. Each one's patient ID is the key and a suffix (``part``) of 8 hex digits.
* ``Traits`` are the details that separate patients under one key: middle name, suffix, identity numbers and an animal's name.
  Different addresses can separate them too. Records are *unclear* if they fit several namesakes, and then they join none.
* A ``form`` is a ``NameVariant``: one way in which a person's details were written, normalized for comparison.
* An ``Identity`` is an entry in the search index, whereas a patient's ``entries`` are parsed records (``ParsedRecord``).
* ``bits`` is the score of a comparison, in which one bit doubles the odds. Together with any veto, it decides the ``likeness``:
  "same", "probable", "weak" or "none". A *slip* is one typing error, and a *home* is an address or a phone number.
* ``decided_id`` is a patient's ID by merges and separations alone. Namesakes share it if only the model separates them.
* Records are ``unread``, or *unprojected*, if they are stored, but the projection has not indexed them yet.
* A *blocking key* (one of the ``clues``) is a keyed hash of a birth date with a phone or identity number. Patients who share one
  are worth comparing. Other clues list who has an identity number, and which traits a patient key has.
* A *filler* is an identity number that pharmacies enter for patients who show no ID.
* A *proposal*, or *possible match*, suggests merging two patients. Without a second ID it is a *mix*, and suggests separating the
  people under one ID. To *tell apart* is to separate them. The message ``PatientSplit`` undoes a merge, but the store's *split
  keys* are those that were told apart.
* A ``verdict`` is a comparison's result, whose ``stranger`` and ``relative`` are its bits against those two explanations.
  ``counts`` says how common each name and home is, and ``generation`` is a suffix such as Jr. as a number.
* A ``span`` is the range of records that a batch of background work covers, and ``upto`` is its last whole message.

Read the main modules in this order:

1. ``keys.py`` makes patient keys. Records with the same key normally belong to one patient.
2. ``comparison_levels.py`` and ``model.py`` score how likely it is that two records describe one person.
3. ``namesakes.py``, ``lookup.py`` and ``persons.py`` group records into patients, and apply merges and separations.
4. ``search.py`` and ``matching.py`` find the patients that match a user's search, and ``hints.py`` adds similar ones.
5. ``duplicates.py`` and ``blocking_keys.py`` make proposals, and ``decisions.py`` handles the administrators' decisions.
6. ``merge_rule.py``, ``automatic_merges.py`` and ``merge_rechecks.py`` make automatic merges, if the site has turned them on, and
   undo those that the records no longer support.
"""
