"""Carry out what operators do with failed messages, emails and keys. The console and the command line share this code.

For example, an operator has repaired the cause of a dead letter. ``rehearse`` runs the message with its real handler and rolls
everything back, which shows that it would now succeed. ``REPLAY.perform`` then turns the dead letter into a deferred message, and
records the operator's name and reason in the audit trail. A running process takes the message up when it is due.

Words with a special meaning:

* An ``Action`` applies to rows of one table, such as the dead letters or the outbox, and is possible only in its ``states``.
* A ``Decision`` has the operator and the reason (``why``). It is unrelated to the decisions in ``handlers.ordering``.
* To *rehearse* is to do a dry run, and to *release* an email is to have it sent again.
* A ``KeyUse`` is one key together with the stored data that needs it. A *box* is an encrypted value.
* A *suppressed*, or *stopped*, address is one whose ordinary emails are paused, because earlier ones have bounced.

Read the main modules in this order:

1. ``operator_actions.py`` has the actions, and ``rehearsal.py`` has the dry run. ``discards.py`` answers the senders of
   discarded messages.
2. ``message_filters.py`` and ``suppressed_addresses.py`` find messages and addresses.
3. ``key_uses.py`` finds which keys are needed, and ``key_check.py`` checks those of a running process.
   ``key_verification.py`` decrypts all stored data.
4. ``places.py`` says what is waiting, and ``write_probe.py`` why the database accepts no writes.
"""
