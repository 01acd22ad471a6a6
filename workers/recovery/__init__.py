"""Record each commit in the journal, and recover from it what a restored backup or a failover has lost.

The *journal* is an optional RabbitMQ stream. It gets a copy of each incoming message, and *change records* with the rows that
each commit has changed. Each record names the previous one, so they form a *chain*. The *head* is the database's pointer to its
newest record. The schema and older names call a change record a "note".

For example, a site loses its database, and restores last night's backup. The journal is ahead of that backup, so no worker
starts. `pmp recover` reads the journal, finds the change records that follow the backup's head, and restores their rows in order.
If a change record is missing, the messages that the database still lacks are processed again instead. *Findings* tell the
operator what is left to do.

A failover to an asynchronous standby is different, because the database continues without its last commits. The rows of such
*lost commits* cannot be restored, so their messages are processed again, unless that would undo later work.

Read the main modules in this order:

1. ``record_format.py`` defines a change record, ``change_records.py`` publishes them, and ``journal_check.py`` checks regularly
   that the journal still has them.
2. ``journal.py`` compares a backup with the journal, ``recovery_chain.py`` restores the rows, and ``journal_replay.py`` repeats
   messages.
3. ``lost_commit_check.py`` notices lost commits, and ``lost_commit_recovery.py`` recovers them, with ``lost_work.py``,
   ``later_decisions.py`` and ``withdrawals.py``.
4. ``ownership.py`` keeps a wrong database from taking a site's messages, and ``logins.py`` finds outdated RabbitMQ users.
"""
