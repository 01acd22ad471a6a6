"""Check and store the fills that pharmacies report, and follow up on rejected records and missing days (rules 40 to 50).

For example, a registered pharmacy sends an ASAP file with 100 new records, one of which has an invalid birth date. ``read_file``
parses it before the transaction begins. ``store_submission`` then checks the 99 valid records against the register of dispensers
and the drug table, stores them, and notes which days they report. The sender gets a status report that says "partly_accepted",
and the rejected record becomes an open error, about which a daily job sends reminders. When the pharmacy sends the corrected
record, it is stored and the error is closed.

Submissions take effect in the order of their creation, and a tie goes to the later arrival (rule 49). Records take effect in
their submission's order: a void removes, a revision replaces, and a new record only fills a vacancy. The main exception is in
``_replacements.py``. No rule sorts every submission correctly, so any other ambiguous order gets a warning, and no further guess.

Words with a special meaning:

* A ``Content`` holds one record's values. Its ``identity`` is the record's key: dispenser number, prescription number, date
  filled, fill number, quantity and partial fill. Its ``marks`` are flags such as ``late`` and "exempt:treatment".
* A record's ``said_at`` is its submission's ``created_at``: the sender's time (``made_at``), but no later than the receipt.
* A *transaction* is also ASAP's word for a submission, which its sender names by a ``control_number``. A submission's ``form`` is
  its type, such as ``records``, ``zero_report`` or ``void``.
* A ``dispenser`` is a pharmacy or its number. A ``source`` is usually a ``PharmacyRegistration``: its entry in the register.
* A pharmacy is ``barred`` if nothing may be stored for it, as when it is unregistered, or *foreign* (another sender's).
* A pharmacy is ``settled`` if an earlier attempt at the same submission has processed it, so that it is not stored again.
* A ``Finding`` is a failed check. It becomes a *fault* (an error or a warning) unless the program has turned the check off.
* An *open error* is a problem that is followed up until it is closed, such as a rejected record or a file that failed.
* ``covered_to`` is the last day that a dispenser has reported, and a *gap* is a period of missing days before it.
* A *contact* is an address that gets a dispenser's emails, and may report for it through a portal.
* A *program* is often an opioid treatment program. Its records are *protected*, which hides them from law enforcement.
* A dispenser's ``history`` (``OverdueDispenser``) has all that decides which days it owes, even if it is not overdue. Its
  ``facility`` is its type, such as a treatment program, and a *zero report* says that it dispensed nothing in a period.

Read the main modules in this order:

1. ``submissions.py`` has ``store_submission``, the path of a file or a list of records. ``records.py`` handles single ones.
2. ``parsing.py`` (ASAP) and ``record_lists.py`` (JSON) run the checks that need no database.
3. ``register_checks.py`` and ``apply_checks.py`` run the checks that need it, and ``reports.py`` builds the status report.
   ``_comparison.py`` adds its warnings about fills that are not in effect as they were sent.
4. ``follow_up.py`` updates open errors. ``failed_files.py`` and ``_attempts.py`` cover failed and resent files.
5. ``coverage.py``, ``gaps.py`` and ``deadlines.py`` find the missing and overdue days, and ``sweeps.py`` sends the reminders.
6. ``dispensers.py`` maintains the register, and ``contacts.py`` accepts files and zero reports from contacts.
"""
