"""Serve the named, read-only lists that portals and pharmacies request one page at a time.

A list is a function with the decorator ``@newest_first``, ``@oldest_first`` or ``@computed_list``. The function gives the list
its name, and builds the items of a page. The decorator says who may read the list, and how its rows are loaded.

For example, a portal requests the list ``reviews_due``, with a prescriber's account ID in ``reader``. ``owners.prescriber``
checks the reader, and returns her DEA numbers and NPI. The SQL statement of the list's name runs once for each number, and the
function ``reviews_due`` turns the first 25 rows into items. That she has seen these patients is recorded, and the page is
encrypted with the request's ``answer_key``. If more rows follow, the portal sends the page's ``next`` back as ``after``.

Words with a special meaning:

* The *reader* is the person who asks. One of the request's fields ``reader`` (an account ID), ``applicant``, ``administrator``,
  ``staff`` and ``address`` names that person. A sender that requests its own submissions names nobody.
* An *owner* is a key that selects the rows that a reader may see, such as an account ID. It is empty if the rows have no owner.
* An ``OtherOwner`` is a key of another type (its ``sort``), for which the list has a statement in ``other_queries``.
* ``mark`` is the column with a row's sort key, which serves as the cursor in ``next`` and ``after``.
* ``page`` in a list's definition is the page size. It is 0 for a computed list, which has no query of its own.
* ``only`` in a request selects one item by its ID, or one section of the list ``today`` by its key.
* ``states`` are the values that a list accepts in the request's filter ``state``.
* ``by_day`` says that a list's cursor is a text that begins with a date, instead of a number.
* ``is_slow`` says that a list is read after the commit, so that no writer waits. Such a list must not name patients.

Read the main modules in this order:

1. ``reading.py`` registers the lists, and has the steps that every request takes.
2. ``owners.py`` decides who may read a list, and which rows are the reader's.
3. ``terms.py`` is a small example of a list, and ``patients.py`` has the one that is described above.
4. ``accounts.py``, ``registrations.py`` and ``changes.py`` list accounts, registrations and change requests.
5. ``reports.py``, ``faults.py``, ``records.py`` and ``pharmacies.py`` serve pharmacies and their senders.
6. ``today.py`` builds the administrators' Dashboard from the sections of their daily email (``handlers.digest``).
"""
