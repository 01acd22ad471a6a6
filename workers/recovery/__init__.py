"""Record each commit in the journal, and recover from it what a restored backup or a failover has lost.

The *journal* is an optional RabbitMQ stream. It gets a copy of each incoming message, and the rows that each commit has changed.

For example, a site loses its database, and restores last night's backup. The journal is ahead of that backup, so no worker
starts. `pmp recover` reads the journal, finds the change records that follow the backup's head, and restores their rows in order.
If a change record is missing, the messages that the database still lacks are processed again instead.

Words with a special meaning:

* A *note*, or ``ChangeRecord``, has the rows that were changed since the previous one, which it names. So they form a *chain*.
* The *head* is the database's pointer to its newest change record, and a *box* is an encrypted change record.
* A *stray* is a change record that is newer than the backup but does not descend from it, and so reveals a gap.
* The chain has *branches* if several databases have continued one backup. ``_branches.py`` compares them.
* A *mark*, or *checkpoint*, is an empty message in the journal. If it disappears, RabbitMQ has lost messages.
* A *lost commit* is one that the journal has and the database lacks, as after a failover to an asynchronous standby. If the
  database has continued without it, its rows cannot be restored, so its messages are processed again.
* A *trial* repeats a lost message in a transaction that is rolled back, to find out whether it would undo later work. Its
  *subjects* are the records that it names or changes.
* A ``Withdrawal`` is an access that a lost commit took away. It is applied even if its message cannot be repeated.
* A *finding* tells the operator what a recovery has left to do.
* A virtual host's *owner* is the database that has claimed it. That database's ID in RabbitMQ is also called a *mark*.
* A change record's ``note_no`` counts up, and its ``note_id`` is random. A large commit has several, and the final one
  ``is_last``.
* An ``offset`` is a position in the journal, and ``coverage`` is what the database knows about how complete the journal is.
* ``classify`` says how a lost message is treated. A "decision" is repeated unless later work concerns its record. A "momentary"
  one, such as a sign-in, is not repeated, and a "numbered" one, which may name row numbers, becomes a dead letter. An "addition"
  or a "submission" is repeated regardless of later work.

Read the main modules in this order:

1. ``change_records.py`` and ``journal_publisher.py`` write the journal, and ``journal_check.py`` checks it regularly.
2. ``journal.py`` reads it after a restore, ``recovery_chain.py`` restores the rows, and ``journal_replay.py`` repeats messages.
3. ``lost_commit_check.py`` notices lost commits, and ``lost_commit_recovery.py`` recovers them, with ``lost_work.py``,
   ``later_decisions.py`` and ``withdrawals.py``.
4. ``ownership.py`` keeps a wrong database from taking a site's messages, and ``logins.py`` finds outdated RabbitMQ users.
"""
