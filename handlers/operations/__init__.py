"""Tell the site's staff what needs attention: operator alerts, bounced emails and the administrators' daily email.

For example, a message becomes a dead letter. ``take_snapshot`` reads the state of the database and runs the checks, one of which
now yields an ``OperatorAlert``. `pmp status`, the console and the metrics all show that snapshot. If an alert is urgent, the job
``operators_on_call`` emails it, and again when it spreads or ends, if the site has named operators on call. The dead letter
is also in the administrators' next daily email. When an operator has replayed or discarded it, the alert ends.

The package has four subjects, and each one's first module defines its terms. Read them in this order:

1. **Alerts.** ``operator_alerts.py`` defines an alert, ``alert_checks/`` has the checks, and ``status_snapshot.py`` collects
   their results. ``alert_keys.py`` identifies the failures that processes report, and ``help/`` has each alert's remedy.
   ``_alarms.py`` emails the operators on call.
2. **The daily email,** or digest. ``handlers.digest`` explains its sections, and ``_daily_digest.py`` sends it. ``highlights.py``
   ranks its tasks and those of the Dashboard, and ``digest.py`` has this package's own sections.
3. **Failed emails.** ``bounces.py`` acts on them, and ``bounce_waves.py`` decides whose fault they are. ``mail_quota.py`` divides
   the daily quota.
4. **License lists.** ``license_lists.py`` says when a new list is needed, and ``unverified_registrations.py`` finds the accounts
   that the lists leave open.

``sweeps.py`` declares the scheduled jobs, including the one that deletes old data.
"""
