"""Take an applicant from registration to an approved account, and handle later requests to change it (rules 1 to 14, 125).

No handler chooses the state of a pending registration. A handler changes a fact, such as "the address is verified", and the state
is then computed: it names the first requirement that is still unmet.

For example, a physician registers. ``register`` checks her form, stores it in the state ``email_verification``, and emails her a
link. When she opens it, the state becomes ``documents``, because her role needs two identity documents. Once both have arrived,
it is ``administrator``. An administrator accepts the documents and approves the registration. That opens an account with the
registration's ID, and emails her. Had she never sent the documents, a daily job would have reminded her, and after 30 days the
registration would have expired.

Words with a special meaning:

* The *form* is what the applicant has entered. It is in the field ``applicant``, and stays the record of the user's numbers.
* A ``step`` is something that happens to a registration, such as ``document_received``. Its *verdict* in a state is either
  ``possible`` or the code with which it is rejected.
* A ``RegistrationProgress`` has the facts, and a ``Requirement`` is something that is still missing before the approval.
* A registration is *unproven* if it was sent with ``hides_accounts`` and its address is not verified yet. Until then, its replies
  must not reveal who has an account.
* A ``Wait`` is a registration, a request for a delegate's link or a role change that waits for a user, with its reminders. It is
  *stranded* if it needs a supervisor's approval, and none of those who were asked can respond.
* A *change request* is a change to an account that needs an administrator's approval. Its ``what`` is its type.
* A *holder* of a number is an account or a pending registration that has this NPI or DEA number.
* A *conflict* is a disagreement between an account's access and the sanctions or bans on file. An administrator verifies it.
* ``state_since`` is when a registration entered its state. A *link* is a delegate's tie to a supervisor, or a URL in an email.
* An applicant who prescribes under a hospital's DEA number has an ``institution_dea_number`` with a personal suffix.
* An *agency list* names an agency's investigators, and a ``ground`` is the reason code in an account's history.

Read the main modules in this order:

1. ``states.py`` computes the state, and ``transitions.py`` loads and saves a registration.
2. ``applicant.py`` has the applicant's messages, ``approval.py`` has the decisions, and ``notices.py`` has the emails.
   ``document_files.py`` stores the uploaded files.
3. ``form.py`` validates a form, and ``prerequisites.py`` stores agency lists, trainings and authorizations.
4. ``waits.py`` decides what is due today, and ``sweeps.py`` has the daily jobs.
5. ``_user_requests.py``, ``change_requests.py``, ``change_decisions.py`` and ``corrections.py`` change an approved account.
6. ``earlier_applications.py`` and ``access_conflicts.py`` find a person's other accounts, and the bans that concern them.
"""
