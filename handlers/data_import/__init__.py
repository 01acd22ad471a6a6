"""Store the data that a state imports from its previous system, and turn stored data into export tables (rule 130).

This is the workers' side of `pmp import`. ``frontends.data_import`` reads the files, and sends their rows in batches, one message
each. An imported row is history, so an imported fill is never late, opens no error and causes no notification.

For example, a batch has 100 accounts. ``store_row_by_row`` stores 98 with their old IDs, states and dates, but without passwords.
One row changes nothing, because it was imported before. Another has an unknown role, and is rejected without affecting the rest.
The reply has these counts and the rejected row's position. After `pmp import invite`, a daily job emails a limited number of the
users each day how to set a password.

Words with a special meaning:

* An *extract* is what the previous system has exported at one time, and that time (``extracted_at``) orders a fill's versions. As
  a fill's ``reported_at``, it is *backdated*, so that whatever a pharmacy sends counts as newer.
* The *cutover* is the day on which the state switches to this system. Extracts may be imported several times before it.
* A ``Tally`` counts a batch's rows. A row is ``stored``, ``refused`` (rejected), or ``repeated`` if it changed nothing. The
  repeated rows include the ``superseded`` ones, which gave way to stored data.
* A *twin* is the same fill under another of its pharmacy's numbers.
* To *withdraw* a fill is to void it because a newer, complete extract lacks it.
* A ``Sheet`` defines the columns of an import table.
* A *dropped* cell is an invalid value that was left out of a row, which is stored with a warning.
* To apply a credential *silently* is to suspend or reinstate its account without an email.

Read the main modules in this order:

1. ``tally.py`` has the loop over a batch's rows, and ``reviews.py`` uses it to import past reviews.
2. ``accounts.py``, ``delegates.py``, ``dispensers.py`` and ``licenses.py`` import users, their links, pharmacies and licenses.
3. ``fills.py`` imports fills, ``key_conflicts.py`` protects them from each other, and ``snapshots.py`` withdraws missing ones.
4. ``invitations.py`` invites the imported users, and ``exports.py`` has the tables of `pmp export`.
"""
