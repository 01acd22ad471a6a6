"""Apply the program's business rules. Each feature has its own folder, whose ``__init__.py`` introduces it and its words.

A *handler* is a function with ``@handles``. It applies one type of message inside a database transaction, ``context.tx``. For
example, ``open_ticket`` in ``help_desk/tickets.py`` stores a ticket, requests an email with ``context.notify``, and requests an
event for other programs with ``context.publish``. Both go into the outbox, which drops duplicates by a key, and are sent after
the commit. A handler ends in one of three ways:

* It returns ``Done``, and the message takes effect.
* It raises ``Refuse``. The sender is told which rule the message breaks, and writes are undone unless it says ``keeps_writes``.
* It raises ``Defer``, and the message waits in the database until another handler's ``Done`` says that it ``provides`` what is
  missing. So an answer can wait for a ticket that has not arrived yet.

Slow work, such as hashing a password, is a handler's ``prepare`` function, which runs before the transaction. Its result is
``context.prepared``. So a handler's argument is a ``HandlerContext[message, prepared]``, and ``AnyContext`` stands for all those.

A *sweep* is a scheduled job. For example, ``password_expiry`` in ``accounts/sweeps.py`` reads the accounts a page at a time, and
requests a reminder for each password that expires soon. After each page it yields, so that the scheduler can commit the emails.
``program/schedule.py`` says when each job runs, and ``reminders.py`` lets the relay drop a reminder that is no longer true.

Start with the shared modules: ``outcomes.py``, ``context.py``, ``registry.py`` and ``sweeps.py``. Then read a core feature:

* ``registration/`` takes an applicant from the form to an approved account, and ``help_desk/`` handles tickets.
* ``dispensing/`` checks and stores the *fills* (dispensed prescriptions) that pharmacies report.
* ``accounts/`` controls access, and reminds users before their password expires.
* ``reviews/`` works out when a prescriber must review a patient's prescriptions, and sends the reminders and clinical alerts.

The rest builds on those, or serves them:

* ``history/`` builds the report of a patient's prescriptions, for which ``patients/`` finds the patient and ``drugs/`` the doses.
* ``lists/`` has what portals read page by page, and ``measures/`` has the quarterly statistics.
* ``data_import/`` imports the data of a state's previous system.
* ``operations/`` has operator alerts, bounces and the administrators' daily email, to which ``digest/`` lets each feature add.
* ``rights/`` checks permissions, and ``secrets/`` decrypts the passwords and tokens in messages.
* ``ordering/`` keeps a message that is processed late, such as a retry or a replayed dead letter, from undoing a newer one.
* ``program/`` has a state's settings, ``context.programme``. Its deadlines and thresholds are also known as ``context.policy``.

In all folders, "rule 82" cites docs/rules.md, and "check R21" cites the checks of pharmacies' data in docs/reference/errors.md.
A name that ends in "_on" is a date, and one that ends in "_at" is a time. ``seq`` is a message's number in the order of arrival.
docs/glossary.md explains the terms of the field, such as NPI.
"""
