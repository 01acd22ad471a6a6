"""Send what committed transactions have left in the outbox table: emails, events and replies.

For example, a handler has queued a ticket's confirmation. ``MailSender.run_once`` leases the row, renders the email, and begins
to send it. Just before the last SMTP step, it commits a mark. The mail server accepts the email, and the row is settled as
``sent``. Had the process died after the mark, nobody would know whether the email arrived. Depending on its template, it would
then be sent once more with the same Message-ID, or be ``held`` for an operator.

Words with a special meaning:

* A *notice* is one email's row in the outbox, with a template (``name``), variables (``facts``) and a number (``no``). Several
  notices to one recipient may be combined into one email.
* A *lease* reserves rows for one relay for a limited time, so that several relays can run. To *settle* a row is to store its
  result and end its lease. It is then ``sent``, ``due`` again, or ``refused``, which means that we have given up.
* *Urgent* emails go first, then *ordinary* ones, and then *scheduled* ones, which are reminders and invitations.

Read the main modules in this order:

1. ``publish.py`` sends events and replies, and ``private_replies.py`` sends the replies that never enter the outbox.
2. ``mail.py`` leases a batch of emails, ``_batch_sender.py`` sends it, and ``handover_log.py`` stores marks and results.
3. ``mail_queue.py`` and ``address_lines.py`` decide the order, and ``reminders.py`` checks that a reminder is still true.
4. ``_mail_results.py`` reacts to a mail server that does not accept an email. It asks ``refusals.py`` and ``rejections.py`` whose
   fault that is, ``_retries.py`` when to try again, and ``throttling.py`` how much to slow down.
"""
