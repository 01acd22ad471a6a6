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

* *answer*: the reply to a request.
* ``Asker``: the requesting user. Its ``sees`` is the access level of the user's role.
* *audience*: the kind of reader, which decides what a report contains. ``treating`` is prescribers, pharmacists and delegates.
* *case*: an investigation, under whose ``case_number`` an investigator requests reports.
* *copy*: a stored answer. A *patient's copy* is the report that an administrator makes for the patient.
* *criteria*: what the user typed.
* ``Dispensed``: one fill with its drugs and its supply.
* *hidden* fill: one that the audience may not see, such as an opioid treatment program's for an investigator.
* *history*: a patient report.
* *listed* person: one who was offered as a choice.
* *look*: one user's access to one patient's fills.
* *miss*: a search that gave no report.
* *release*: to give fills to a user.
* ``Request``: a stored search.
* *required* report: one on a patient from the prescriber's own list of due reviews or alerts.
* *similar* person: one who may be the same patient, but whose fills are not in the report.
* *treatment number*: the number of an opioid treatment program.

``handlers.patients`` explains patient keys and IDs, namesakes, and the records that await projection.
"""
