"""Tell the site's staff what needs attention: operator alerts, bounced emails and the administrators' daily email.

For example, a message becomes a dead letter. ``take_snapshot`` reads the state of the database and runs the checks, one of which
now yields an ``OperatorAlert``. `pmp status`, the console and the metrics all show that snapshot. If an alert is urgent, the job
``operators_on_call`` emails it, and again when it spreads or ends, if the site has named operators on call. The dead letter
is also in the administrators' next daily email. When an operator has replayed or discarded it, the alert ends.

Words with a special meaning:

* ``needs`` are the operator alerts that are firing. An alert's ``urgency`` is ``now`` or ``today``.
* An *alarm* is the record that the operators on call have been emailed about an alert, and about which of its *sources*:
  the servers, disks or components that fail.
* A stored *failure* is a problem that a process has reported. Its ``part`` is the text of its ``AlertKey``.
* An email fails by a *rejection*, which is our mail server's immediate answer, or by a *bounce*, which comes later.
* A *strike* is a failure that counts against its address, and a *suppression* pauses the emails to that address.
* A *wave* is a set of failures that are the site's fault. They are *excused*, so that they are not strikes. An *onset* is the
  first failure of an address that was not failing already, and a *block* is a recipient's refusal of our emails.
* The *digest* is the daily email. A *follow-up* is one of its tasks that is done outside the system, such as a phone call.
* An alert's ``text`` says what is wrong, its ``detail`` explains or advises, and its ``command`` is what to run next.
* A failure's ``status`` is an enhanced SMTP code, such as 5.1.1. A snapshot's ``status`` is the state of the database.
* A license list's row is ``pending`` while the list is incomplete, and ``held`` if the list is implausible. Such a row neither
  suspends nor reinstates an account.

Read the main modules in this order:

1. ``operator_alerts.py`` defines an alert, ``alert_checks.py`` has the checks, and ``status_snapshot.py`` collects their results.
   The files in ``help/`` have each alert's remedy.
2. ``sweeps.py`` sends the emails to operators and administrators, and deletes old data.
3. ``highlights.py`` ranks the tasks of the daily email and the Dashboard, and ``_daily_email.py`` builds that email.
   ``handlers.digest`` explains its sections.
4. ``bounces.py`` acts on failed emails, ``bounce_waves.py`` decides whose fault they are, and ``mail_quota.py`` divides the
   quota.
5. ``license_lists.py`` and ``unverified_registrations.py`` find what the license lists leave open.
"""
