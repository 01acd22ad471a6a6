"""Send what committed transactions have left in the outbox table: emails, events and replies.

For example, a handler has queued a ticket's confirmation. ``MailSender.run_once`` leases the row, renders the email, and begins
to send it. Just before the last SMTP step, it commits a mark. The mail server accepts the email, and the row is settled as
``sent``. Had the process died after the mark, nobody would know whether the email arrived. Depending on its template, it would
then be sent once more with the same Message-ID, or be ``held`` for an operator.

Words with a special meaning:

* A *notice* is one email's row in the outbox, with a template (``name``), variables (``facts``) and a number (``no``). Several
  notices to one recipient may be the *parts* of one email.
* A *lease* reserves rows for one relay for a limited time, so that several relays can run.
* An email is *handed over* when its *mark* is committed. To *settle* a notice is to store its result and end its lease.
* A waiting row is ``due``, and one that we have given up on is ``refused``. Its ``reply`` is the server's answer or our reason.
* *Urgent* emails go first, then *ordinary* ones, and then *scheduled* ones, which are reminders and invitations.
* A *refusal* by the mail server is *site-wide* if it concerns all our mail. It then costs an email no attempt.
* A *rejection* is a final refusal that may be the address's fault, and a *recheck* is another attempt to find that out.
* A *line* is a batch's emails to one address, in their order. A *rest* is a period in which the relay backs off.
* An *answer* is the reply to a message. A *private* one never enters the outbox, so the worker sends it itself.
* A ``LeasedMessage`` is a leased row, whose ``destination`` is an address or a queue. A ``SendingOutcome`` is its result.
* A ``FailureLog`` limits the rate of log lines, and its ``admit`` says whether one more may be written.

Read the main modules in this order:

1. ``publish.py`` sends events and replies, and ``private_replies.py`` sends the private ones.
2. ``mail.py`` sends emails, ``_retries.py`` decides when to try again, and ``handover_log.py`` stores marks and results.
3. ``mail_queue.py``, ``mail_batch.py`` and ``address_lines.py`` decide the order, and ``reminders.py`` checks a reminder again.
4. ``refusals.py``, ``rejections.py`` and ``throttling.py`` react to a mail server that does not accept an email, and
   ``unsent_log.py`` warns of it.
"""
