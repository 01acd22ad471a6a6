"""Decide whether the person behind a message may send it: who acts, whether they still may, and whom the decision is about.

This check runs before the handler. It concerns people, whereas ``handlers.program.publishers`` checks the RabbitMQ user.

For example, an administrator approves a registration. The message's model declares that the field ``administrator`` names the
acting person, who must be an administrator, and that nobody may decide on their own registration. ``check_rights`` first makes
sure that the registration is not hers. Then ``check_administrator`` accepts her address if it has an active Admin account, or if
the settings name it and it has not lost its access. Otherwise the message is rejected, and no handler runs.

Words with a special meaning:

* A message's ``acted_by`` lists the fields that can identify the acting person, and ``acting`` is the one that is set.
* A ``Standing`` is the role that the person must have, such as ``administrator`` or ``user``. Each selects a check.
* A ``holder`` has an active or suspended account, whereas a ``user`` has an active one. A ``reviewer`` treats patients, or is the
  delegate of someone who does.
* An ``Actor`` is an active user. Its ``acts_for`` is the supervisor's account for a delegate, and otherwise the user's own.
* ``never_own`` names the type of record, such as ``registration``, on which nobody may decide for themselves.
* A *query* (``is_query``) is a request for patient data. Its refusals are recorded, and repeated ones can open a complaint.
* A person is *barred* while their account is suspended or revoked, or deactivated under a sanction or an administrator's
  suspension. A barred person cannot act as a pharmacy's contact either.
* Two administrators are *independent* if no single person could control both accounts.

Read the main modules in this order:

1. ``check.py`` selects the check for each standing. ``messages.rights`` defines the declarations.
2. ``users.py``, ``staff.py`` and ``patients.py`` have the checks, and ``administrators.py`` says who is an administrator.
3. ``subjects.py`` and ``second_administrator.py`` keep people from deciding on their own matters, or alone.
4. ``refused_queries.py`` records refused queries, and ``repeats.py`` checks a duplicate whose reply grants access.
"""
