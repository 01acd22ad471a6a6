"""Apply the program's business rules. Each feature has its own folder, whose ``__init__.py`` introduces it.

A *handler* is a function with ``@handles`` that applies one ``kind`` (type) of message inside a transaction. For example,
``open_ticket`` in ``help_desk/tickets.py`` stores a ticket, requests an email with ``context.notify`` and an event with
``context.publish``, and returns ``Done``. Both are sent after the commit. A handler can instead raise ``Refuse`` to reject the
message, or ``Defer`` to let it wait until another one ``brings`` what it needs. Its ``prepare`` function does slow work before
the transaction, and returns ``context.prepared``. A ``bulk`` handler takes a list of contexts.

The core is ``registration/`` (with approvals), ``dispensing/`` (pharmacies' records), ``help_desk/`` (tickets), ``accounts/``
(access and the password reminder) and ``reviews/`` (the review reminder). The other folders build on those, or serve them:

* ``history/`` builds patient reports, for which ``patients/`` finds the patient and ``drugs/`` computes the doses.
* ``lists/`` has what portals read page by page, ``measures/`` has the quarterly statistics, and ``switching/`` has imports.
* ``operations/`` has operator alerts, bounces and the administrators' daily email.
* ``rights/`` checks permissions, ``replays/`` orders late messages, ``secrets/`` decrypts, and ``program/`` has a state's rules.

Read ``outcomes.py``, ``context.py``, ``registry.py``, ``sweeps.py``, ``reminders.py`` and ``digest.py`` first. Shared words:

* "Rule 82" cites docs/rules.md. A name that ends in "_on" is a date, and one in "_at" is a time. ``tx`` is the transaction.
* The ``envelope`` is a message as it arrived, its ``sender`` is a RabbitMQ user, and ``seq`` is its number in the inbox table.
* ``programme`` has the site's settings. Its ``policy`` has deadlines and thresholds, and its ``vault`` decrypts *sealed* secrets.
* A ``notice`` is a type of email, ``facts`` are its variables, and ``occasion`` is its deduplication key.
* A *sweep* is a scheduled job. It only reads, and passes its writes to ``change``. A bare yield lets the scheduler commit them.
* The *digest* is the administrators' daily email, and their Dashboard. A section's decorator begins with its position, title and
  instruction. Its rows are tasks, unless it is news or ``is_standing`` (a list that never empties). A ``follow_up_section`` lists
  tasks that are marked as done by hand.
* A digest row's ``reference`` is its record's ID, ``by`` a user's ID, and ``task`` or ``item`` its key. A later ``newest`` (its
  last event) makes it new again. ``while_new`` is the period since the last business day's email, and ``while_listed`` the last
  30 days. Both end before today, except on the Dashboard (``includes_today``).
* A *fill* is one dispensation record. ``original`` is its text as sent, or a reader of its ASAP fields, such as PAT09 or DSP17. A
  ``dispenser`` is a pharmacy or its number, and its ``submitters`` are the senders that may report for it.
* A ``patient_key`` hashes names, birth date and sex. A ``patient_id`` is a key, plus a suffix (``part``) if people share the key.
* The *projection* indexes fills by patient in the background, and derives treatments and alerts. A *recount* derives them again.
* ``csp`` is the state's controlled substance "registration". That is a credential, unlike an applicant's ``Registration``. A
  prescriber's ``numbers`` are DEA numbers and an NPI. An account ``is_open`` while it is active or suspended.
* A *delegate* acts ``on_behalf_of`` a *supervisor*. A *launch* opens the portal from a patient's chart in an EHR.
"""

from messages import _import_hook  # noqa: F401 - serves the import paths of earlier releases
