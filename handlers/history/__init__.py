"""Answer requests for patient reports, and record who has seen which patient (rules 80 to 119, 124).

For example, a physician searches for a name and a birth date. ``check_may_ask`` checks her role and the request. Exactly one
patient matches, so ``release_report`` builds his report, with its fills, indicators and cautions. It records the access, and
her review. An encrypted copy of the reply is stored too. After the commit, that copy is sealed to the request's ``answer_key``
and sent. Had the match been uncertain, she would have got a numbered list, and chosen from it in a second message.

Each folder imports only those after it. Start with ``searches/requests.py``.

1. ``searches/`` has the handlers of users' requests.
2. ``auditing/`` shows administrators who has searched for whom.
3. ``activity_reports/`` reports on a prescriber or a pharmacy.
4. ``disclosure/`` decides who may get a report on which patient, and records that they got it.
5. ``contents/`` builds a patient report.

``sweeps.py`` follows up on investigators' requests, and ``digest.py`` has the sections of the administrators' daily email.

Words with a special meaning in all folders:

* A *history* is a patient report, and an *answer* is the reply to a request. A *copy* is either a stored answer, or the report
  that an administrator makes for the patient.
* The ``Asker`` is the requesting user. Its ``sees`` is the access level of the role, and its ``audience`` is the kind of reader,
  which decides what a report contains. The audience ``treating`` is prescribers, pharmacists and their delegates.
* ``criteria`` are what the user typed. ``listed`` persons were offered as choices, and ``similar`` ones may be the same patient.
* To *release* fills is to give them to a user, and a *look* is one user's access to one patient's fills. A search without a
  report is a *miss*. A report is *required* if the patient is on the prescriber's own list of due reviews or alerts.
* A ``Request`` is a stored search. A *case* is an investigation, under whose ``case_number`` an investigator requests reports.
* A ``Dispensed`` is one fill with its drugs and its supply. A *hidden* fill is one that the audience may not see.
* Records are ``unprojected`` until the projection has indexed them, so a report finds them by birth dates (``born_on``).
* ``decided_id`` is a patient's ID by merges and separations alone, so *namesakes* (people with the same key) can share it.
* A *treatment number* is that of an opioid treatment program, whose fills are hidden from investigators.
"""
