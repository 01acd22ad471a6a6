"""Handle help desk tickets (rules 70 to 75) and complaints about misuse of the system (rule 25).

For example, a user opens a ticket of the category ``high``. ``open_ticket`` stores it with a number such as T2026-000042, emails
that number to the user, and alerts the help desk. By default, a response is due in two business hours, and the job
``ticket_targets`` warns the administrators when that time is near. A staff member answers and then resolves the ticket, which
ends its targets. No email contains what anybody wrote, because that may name a patient.

Words with a special meaning:

* A ticket's ``category`` is its priority. Its ``ticket_id`` is chosen by the sender, whereas its ``number`` is ours.
* A *step* is one stored action on a ticket or a case, and an ``Act`` is the type of that action, such as ``answered``.
* A *target* is the deadline for the first response or for the resolution.
* A ticket's ``period`` counts how often its targets have begun. They begin again when it is reopened or recategorized.
* A *case*, or *conduct* case, is a complaint. It is not the case number under which an investigator requests reports.

Read the main modules in this order:

1. ``tickets.py`` has the handlers of tickets, and ``states.py`` says which step is possible in which state.
2. ``targets.py`` computes the deadlines in business hours, and ``sweeps.py`` warns of them.
3. ``conduct.py`` has the handlers of complaints.
"""
