"""Answer requests for patient reports, and record who has seen which patient (rules 80 to 119, 124).

For example, a physician searches for a name and a birth date. ``check_may_ask`` checks her role and the request. Exactly one
patient matches, so ``release_report`` builds his report, with its fills, indicators and cautions. It records the access, and
her review. An encrypted copy of the reply is stored too. After the commit, that copy is sealed to the request's ``answer_key``
and sent. Had the match been uncertain, she would have got a numbered list, and chosen from it in a second message.

Words with a special meaning:

* A *history* is a patient report, and an *answer* is the reply to a request. A *copy* is either a stored answer, or the report
  that an administrator makes for the patient.
* The ``Asker`` is the requesting user. Its ``sees`` is the access level of the role, and its ``audience`` is the kind of reader,
  which decides what a report contains. The audience ``treating`` is prescribers, pharmacists and their delegates.
* ``criteria`` are what the user typed. ``listed`` persons were offered as choices, and ``similar`` ones may be the same patient.
* To *release* fills is to give them to a user, and a *look* is one user's access to one patient's fills. A search without a
  report is a *miss*. A report is *required* if the patient is on the prescriber's own list of due reviews or alerts.
* An investigator *collects* a report after an administrator's approval. The search runs only then.
* An *activity* report lists the fills of one ``Subject``, which is a prescriber or a pharmacy.
* A ``Dispensed`` is one fill with its drugs and its supply. A *hidden* fill is one that the audience may not see.
* An *indicator* is a period in which a risk threshold was reached, and a *fact* is a clinical remark that no indicator covers. A
  *caution* warns that data may be incomplete or wrong, and records that arrived after ``complete_to`` may be missing.
* A ``Request`` is a stored search. A *case* is an investigation, under whose ``case_number`` an investigator requests reports.
* Records are ``unprojected`` until the projection has indexed them, so a report finds them by birth dates (``born_on``).
* ``decided_id`` is a patient's ID by merges and separations alone, so *namesakes* (people with the same key) can share it.
* A *treatment number* is that of an opioid treatment program, whose fills are hidden from investigators.

Read the main modules in this order:

1. ``requests.py`` has the handlers, ``permission.py`` checks a request, and ``requested_patient.py`` finds its patient.
2. ``_search_replies.py`` replies, ``release.py`` gives out a report, and ``review_status.py`` decides whether that is a review.
3. ``report.py`` builds the report from ``supplies.py``, ``visibility.py``, ``fills.py``, ``indicators.py`` and ``cautions.py``.
4. ``answers.py``, ``copies.py`` and ``sealing.py`` store and encrypt the reply.
5. ``investigations.py`` has investigators' requests, and ``activity.py`` has the reports on prescribers and pharmacies.
6. ``audits.py`` and ``oversight.py`` show who has seen a patient, which ``handlers.patients.views`` records.
   ``oversight.py`` also keeps open investigations out of a patient's copy, and ``cases.py`` decides which are open.
   ``digest.py`` finds unusual searches for the daily email.
"""
