"""Check and store the fills that pharmacies report, and follow up on rejected records and missing days (rules 40 to 50).

For example, a registered pharmacy sends an ASAP file with 100 new records, one of which has an invalid birth date. ``read_file``
parses it before the transaction begins. ``store_submission`` then checks the 99 valid records against the register of dispensers
and the drug table, stores them, and notes which days they report. The sender gets a status report that says "partly_accepted",
and the rejected record becomes an open error, about which a daily job sends reminders. When the pharmacy sends the corrected
record, it is stored and the error is closed.

Each folder imports only those after it. Start with ``intake/submissions.py``.

1. ``intake/`` has the handlers, which take a submission from its arrival to the stored records.
2. ``feedback/`` tells the sender the result, and keeps each error open until it is corrected.
3. ``registry/`` maintains the register of dispensers, with their senders, contacts and exemptions.
4. ``checks/`` parses a submission, and finds its errors and warnings.
5. ``days/`` knows which days each dispenser has reported, and which it still owes.

``sweeps.py`` has the daily jobs, and ``digest.py`` has the sections of the administrators' daily email.

Words with a special meaning in all folders:

* A ``Content`` holds one record's values. Its ``identity`` is the record's key: dispenser number, prescription number, date
  filled, fill number, quantity and partial fill. Its ``marks`` are flags such as ``late`` and "exempt:treatment".
* A record's ``reported_at`` is its submission's ``created_at``: the sender's time (``made_at``), but no later than the receipt.
* A *transaction* is also ASAP's word for a submission, which its sender names by a ``control_number``. A submission's ``form`` is
  its type, such as ``records``, ``zero_report`` or ``void``.
* A ``dispenser`` is a pharmacy or its number. A ``source`` is usually a ``PharmacyRegistration``: its entry in the register.
* A pharmacy is ``barred`` if nothing may be stored for it, as when it is unregistered, or *foreign* (another sender's).
* A pharmacy is ``settled`` if an earlier attempt at the same submission has processed it, so that it is not stored again.
* A *contact* is an address that gets a dispenser's emails, and may report for it through a portal.
* A *program* is often an opioid treatment program. Its records are *protected*, which hides them from law enforcement.
"""
