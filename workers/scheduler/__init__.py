"""Run the scheduled jobs and the nightly integrity check.

For example, the job that warns of expiring passwords is due at 6:00 AM. ``Scheduler.run_due`` finds that it has not run today.
The job reads the accounts outside any write transaction, and its emails go into the outbox in steps of at most 200. The last step
records that the run is complete. If the process dies before that, any scheduler runs the job again from the start, and the outbox
drops the emails that it already has.

Words with a special meaning:

* A *sweep* is a scheduled job. A ``Sweep`` runs daily, an ``IntervalSweep`` every few minutes, and a ``CleanupSweep`` deletes old
  rows. ``handlers.sweeps`` defines them, and their rules are in the features' folders.
* A *run* is one execution of a job for a date or, for an interval job, for a *slot*, which is the start of its interval.
* A ``Step`` is what one transaction of a run writes: outgoing messages, and *changes*, which are functions that write rows.

Read the main modules in this order:

1. ``scheduler.py`` decides which job is due, ``_waits.py`` whether it waits for a queue, and ``steps.py`` splits its work.
2. ``_daily_runs.py`` writes the steps of a daily job, and ``isolation.py`` keeps one person's failing change from stopping the
   others.
3. ``nightly_integrity_check.py`` runs `pmp prove` every night.
4. ``alert_emails.py`` runs the one job that relays run too.
"""
