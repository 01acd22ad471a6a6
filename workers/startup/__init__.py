"""Assemble a running process: its shared state, its consumers, its health checks and its bulk work.

For example, `pmp worker` calls ``workers.bootstrap``. There, ``open_process`` opens the database and returns a ``Process``.
``ConsumerBuilder.interactive`` builds a consumer for each queue except those of files and imports. These two are left to a child
process of low priority, which ``BulkProcess`` starts, and starts again if it ends or hangs. On SIGTERM, the process finishes its
current messages within a deadline, and exits.

Words with a special meaning:

* A *role* is what a process does: worker, relay, scheduler or web.
* A *service* is a function that a background loop calls repeatedly, and ``Process.serve`` starts such a loop.
* *Interactive* work is work for which a user may be waiting. *Bulk work* is files, imports, the backlog, scheduled jobs and the
  projection.
* A ``large_job`` is a lock that lets large files, imports and the projection's steps run only one at a time.
* ``turns`` is the object that processes a queue's backlog, one sender's batch at a time.
* ``failures`` stores the problems that become operator alerts.
* The ``watchdog`` ends the process if a message takes too long.

Read the main modules in this order:

1. ``process.py`` has the shared state, ``consumers.py`` builds the consumers, and ``checks.py`` starts the periodic checks.
2. ``bulk_work.py`` assembles the bulk work. ``bulk_process.py`` supervises the child process, and ``bulk_main.py`` runs in it.
"""
