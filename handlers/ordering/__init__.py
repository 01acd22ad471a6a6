"""Keep a message that runs late from undoing what a later message has decided (rule 20).

Each message type declares what it decides, unless it is exempt. Before the handler of a late message runs, its decisions are
compared with the stored decisions of later messages. Those that would undo or weaken a later one are *superseded*.

For example, a message that reinstates an account fails and becomes a dead letter. An administrator then revokes the account,
which stores a decision on the subject "account state" of that account. When an operator replays the reinstatement,
``handle_in_order_of_receipt`` finds that decision. The reinstatement decides nothing else, so it is rejected with the code
``superseded``, and its handler does not run. Had it been a profile change with only one of two fields superseded, the handler
would have applied the other field, and the reply would have been ``partly_accepted``.

Words with a special meaning:

* A ``Subject`` names one value or link that can be decided, by a topic, a record and an optional item.
* A ``Decision`` says that a message decides one subject, but does not hold the value that was chosen.
* A message is *late* (``is_late``) if others may have run first, because it has waited, failed or was delivered again.
* A *later* decision has a higher inbox number (``seq``), or is a withdrawal that was sent later (``sent_by``). During a recovery,
  the order in the journal (``journal_place``) counts for the messages that the journal has.
* ``severity`` says how much access a decision takes away, and is 0 if it takes none.
* A *withdrawal* has a severity above 0. It gives way only to a more severe withdrawal, or to a decision of severity 0.
* ``outlasts`` names the message type of a more severe withdrawal to which this one nevertheless does not give way.
* ``can_supersede`` says that a decision counts against earlier messages, and ``can_be_superseded`` that later ones count against
  it.
* ``leave_out`` is a function that returns the message without a superseded decision, so that the rest can be applied.
* ``despite`` is the error code that means "things are already as requested". The decision counts despite that rejection.
* ``ADDITION`` stands for a part of a message that takes effect even if all of the message's decisions are left out.

Read the modules in this order:

1. ``declarations.py`` defines ``Decision`` and ``@decides``.
2. ``ordering.py`` compares, applies and stores decisions. ``workers.consumer.outcome_writer`` calls it.
3. ``office.py`` has simple declarations. ``accounts.py``, ``registrations.py``, ``dispensers.py`` and ``patients.py`` have the
   others. A test asks for the reason if a message type declares none.
4. ``former_addresses.py`` follows changed email addresses.
5. ``discarded_withdrawals.py`` and ``discard_emails.py`` tell people about a message that will never run.
"""
