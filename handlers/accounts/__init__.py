"""Decide who has access: account states, credentials, sign-ins, passwords and delegates (rules 20 to 23, 30 to 38).

An account is ``active``, ``suspended``, ``revoked`` or ``deactivated``. Administrators can change that state, and the system
suspends an account while a credential that its role needs has lapsed.

For example, the licensing system reports that a physician's CSP registration is revoked. ``change_credential`` stores that status
under the number. Her role needs this credential, so the account is suspended with the cause ``credential:csp``, its sessions end,
and she and her delegates are emailed. Two days later a license list still calls the number active, but a list may lag a week
behind a message, so that row is ignored. A newer message then reports the number as active. That ends the cause, and because no
other cause is left, the account is active again.

Words with a special meaning:

* A *cause* is one reason why an account is suspended: ``administrator``, or a credential such as ``credential:dea``.
* A ``ground`` is the reason code in an account's history, whereas a ``reason`` is free text.
* A *main number* is the number on which an account's access depends for one ``kind`` of credential (csp, dea or license).
* A status's ``source`` says who reported it: a ``message``, a license ``list`` or an ``administrator``. Its ``as_of`` is the time
  at which it was true, which can be long before it arrived, and ``lapses_on`` is the first day that is not valid.
* A *sanction* is a credential's suspension, surrender or revocation, whereas a *lapse* says only that it has ended.
* A credential is ``unconfirmed``, which neither suspends nor reinstates, if its list's row is on hold, or if it has expired
  according to a list that is too old to show a renewal.
* A list's row is *on hold* while it is ``pending`` (the list is incomplete) or ``held`` (the list is implausible). This has
  nothing to do with a ``HeldCredential``, which is a credential that an account has.
* A ``scope`` says whose status is stored, because different people can have the same license number.
* A ``Report`` is one reported status with its ``verdict``, which says whether it was stored, or why it was not.
* The *owner* of an address or password is an account, or the registration of an applicant who has no account yet.
* A *link* is either a delegate's permission to act for a supervisor, or a secret URL in an email. A *factor* is an MFA device.
* A session's ``holder`` is the type of its user: an account, an applicant, or someone who came by a link or a launch. It is
  "code" while the MFA code is still missing.

Read the main modules in this order:

1. ``states.py`` has the states, ``suspensions.py`` begins and ends causes, and ``access.py`` has administrators' decisions.
2. ``credentials.py`` receives statuses, ``precedence.py`` decides which one counts, ``validity.py`` decides whether a credential
   is valid today, and ``holds.py`` judges a license list as a whole.
3. ``passwords.py``, ``login.py``, ``lockout.py``, ``mfa.py`` and ``sessions.py`` sign a user in.
4. ``password_changes.py``, ``profile.py``, ``address_changes.py`` and ``delegates.py`` handle users' own changes.
5. ``sweeps.py`` has the scheduled jobs, such as the reminder ``password_expiry``. The steps of ``credential_expiry`` are in
   ``_credential_warnings.py`` and ``_credential_lapses.py``.
"""
