"""The prescription history of a patient, as an encrypted answer contains it (rules 88 to 93).

A field that the user may not see is absent, and so is one that nobody knows. ``Audience`` says who sees which fields.
Numbers such as ``prescriber`` and ``pharmacy`` in a fill are the ``no`` of an entry in the same report.
"""

from __future__ import annotations

from datetime import date
from typing import Annotated, Literal

from pydantic import ConfigDict, Field

from messages.history import Animal, Criteria, Period
from messages.message import Day, Moment, Part

__all__ = [
    "FORMAT",
    "UNKNOWN_DAYS_MAX",
    "Access",
    "Amount",
    "AnswerOutcome",
    "Assessment",
    "Audience",
    "AuditedAct",
    "AuditedPerson",
    "AuditedSearch",
    "Caution",
    "Class",
    "DailyDose",
    "Fact",
    "Fill",
    "HistoryAnswer",
    "HistoryReport",
    "Identity",
    "Indicator",
    "ListedPerson",
    "ListedRequest",
    "OwnFills",
    "Pharmacy",
    "PostedAlert",
    "Prescriber",
    "Proposal",
    "ProposedPerson",
    "ReportedPatient",
    "Result",
    "Rule",
    "SearchAudit",
    "Shown",
    "Similar",
    "Summary",
    "Thresholds",
]

FORMAT = 1
"""Grows when a field changes its meaning or disappears. New fields may come at any time."""
UNKNOWN_DAYS_MAX = 365
"""A fill without a days' supply may be in use for so many days. A longer supply gets a warning when it is reported."""

Audience = Literal["treating", "examiner", "investigator", "administrator", "patient"]
"""Who reads a report: prescribers, pharmacists and their delegates; a medical examiner; law enforcement; an administrator; the
patient."""
AnswerOutcome = Literal["complete", "choose", "no-data", "disallowed", "deferred", "error"]
"""What came of a request (rule 81)."""
Class = Literal["opioid", "benzodiazepine", "stimulant", "other"]
Rule = Literal["prescribers_and_dispensers", "opioid_with_benzodiazepine", "daily_mme"]
Result = Literal["reached", "not_reached", "cannot_tell"]
"""What is known about an indicator. Only ``not_reached`` says that something is absent (rule 93)."""
Amount = Annotated[float, Field(ge=0)]


class Shown(Part):
    """The base class of all parts. A client ignores fields that a newer version has added."""

    model_config = ConfigDict(extra="ignore")


class Similar(Shown):
    """Name a person who may be the same patient. That person's fills are not in the report.

    ``history.person_chosen`` with this ``no`` adds them. ``likeness`` is ``same``, ``probable`` or ``weak``; a weak one causes no
    caution. ``agrees`` and ``differs`` name facts, such as "birth date", and never give their values.
    """

    first_name: str
    last_name: str
    date_of_birth: Day
    gender: str = "U"
    town: str = ""
    no: int | None = None
    middle_name: str = ""
    animal_name: str | None = None
    likeness: str | None = None
    agrees: tuple[str, ...] | None = None
    differs: tuple[str, ...] | None = None


class Identity(Shown):
    """One written form of the patient. Fills name it by ``no``."""

    no: int
    last_name: str
    first_name: str
    date_of_birth: Day
    zip: str = ""
    first_fill_on: Day
    last_fill_on: Day
    middle_name: str = ""
    animal_name: str | None = None


class ReportedPatient(Shown):
    """Describe the patient as the latest fill does.

    Only an animal has ``animal_name``, which is empty if no name was reported. The other fields then describe its owner.
    """

    last_name: str
    first_name: str
    middle_name: str = ""
    date_of_birth: Day
    age: int
    gender: str = "U"
    street: str = ""
    town: str = ""
    state: str = ""
    zip: str = ""
    identities: tuple[Identity, ...] = ()
    similar: tuple[Similar, ...] | None = None
    animal_name: str | None = None


class DailyDose(Shown):
    """How much of one ingredient a fill gives each day. ``unit`` is such as ``mg``, or ``mcg/h`` for a patch."""

    ingredient: str
    amount: Amount
    unit: str


class Fill(Shown):
    """One dispensed supply. The patient uses it from ``starts_on`` to ``ends_on``: an early refill waits for the earlier supply.

    ``mme_per_day`` is absent if the strength is unknown, and for all that is no opioid. ``marks`` may be ``late``,
    ``not_reportable``, ``exempt`` and ``imported``. An imported fill may also have ``written_on_unknown`` (``written_on`` is then
    the day filled). With the mark ``days_supply_unknown``, ``days_supply`` is 0 and ``ends_on`` is only the first day: the supply
    may still run. With ``is_unknown`` the drug, or a part of a compound, is unknown: it may be
    of any class. ``mg_per_day`` is the dose of buprenorphine, and of methadone with the mark ``treatment_program``.

    ``days_early`` is what was left of the supply before as dispensed, and ``days_saved`` what early fills have added up to.
    A fill with the mark ``possible_duplicate`` may be the fill ``same_as``, reported again. The pair counts once, and
    the one that does not count also has the mark ``repeat``. If ``same_as`` is its revision, it has ``superseded`` too.
    With the mark ``days_supply_doubted``, the daily dose may be higher than shown, and ``ends_on`` is after 30 days.
    """

    no: int
    identity: int
    prescriber: int
    pharmacy: int
    filled_on: Day
    written_on: Day
    sold_on: Day | None = None
    starts_on: Day
    ends_on: Day
    prescription_number: str
    fill_number: int
    refills_authorized: int | None = None
    partial_fill: int = 0
    quantity: str
    unit: str = ""
    days_supply: int
    payment: str = ""
    marks: tuple[str, ...] = ()
    drug: str
    strength: str = ""
    form: str = ""
    schedule: str = ""
    ndc: str
    drug_class: Class = "other"
    mme_per_day: Amount | None = None
    mg_per_day: Amount | None = None
    route: str = ""
    days_early: int | None = None
    is_compound: bool = False
    is_sedative: bool = False
    is_unknown: bool = False
    origin: str = ""
    """How the prescription reached the pharmacy, in the codes of ASAP's DSP12."""
    days_saved: int | None = None
    daily_doses: tuple[DailyDose, ...] | None = None
    same_as: int | None = None
    is_device: bool | None = None
    """True for a diabetes supply."""


class Prescriber(Shown):
    """Who prescribed, as the pharmacies reported it."""

    no: int
    name: str
    phone: str = ""
    address: str = ""
    dea: str | None = None
    npi: str | None = None
    last_name: str = ""
    first_name: str = ""
    middle_name: str = ""


class Pharmacy(Shown):
    """Who dispensed. ``reported_to`` is the last day for which all fills are here.

    If the pharmacy skipped the days after it, ``resumed_to`` is the last day that it has reported since.
    """

    no: int
    name: str
    phone: str = ""
    address: str = ""
    dea: str | None = None
    npi: str | None = None
    reported_to: Day | None = None
    ncpdp: str | None = None
    resumed_to: Day | None = None


class Summary(Shown):
    """Count what the report shows. ``active_mme`` is that of today; unless ``mme_is_complete``, it is a lower bound.

    ``overlap_days`` is absent if no such day is known but there may be one.
    """

    prescriptions: int
    fills: int
    prescribers: int
    pharmacies: int
    private_pay: int
    active_mme: Amount | None = None
    mme_is_complete: bool | None = None
    overlap_days: int | None = None


class Thresholds(Shown):
    """The thresholds of the indicators. They are here also if the patient never reached them."""

    daily_mme: int
    prescribers: int
    pharmacies: int
    window_days: int


class Indicator(Shown):
    """A threshold was reached from ``day`` to ``last_day``. ``fills`` caused the highest value. It never judges the patient."""

    rule: Rule
    day: Day
    last_day: Day
    value: Amount
    threshold: Amount
    fills: tuple[int, ...]


class Assessment(Shown):
    """What is known about one indicator, in the period and no later than today.

    ``highest`` is the highest daily MME, the days of overlap, or the most prescribers within the window; ``pharmacies`` goes with
    the last. Unless ``is_complete``, they are lower bounds, and the report's ``cautions`` say why.
    """

    rule: Rule
    result: Result
    highest: Amount
    pharmacies: int | None = None
    is_complete: bool


class Caution(Shown):
    """Say what the report does not know. ``text`` is for the reader, and ``fills`` are those that it concerns.

    ``code`` is ``unknown_drug``, ``unknown_dose``, ``similar_persons``, ``records_pending``, ``earlier_fills``, ``animal``,
    ``possible_animal``, ``possible_duplicate``, ``days_supply_doubted``, ``missing_days`` or ``past_period``. More may come.
    """

    code: str
    text: str
    fills: tuple[int, ...] = ()


class Fact(Shown):
    """State something that the indicators do not cover. It is no alarm, and sends no e-mail.

    ``code`` is ``several_sedatives``, ``treatment_with_opioid``, ``opioid_with_gabapentinoid``, ``fifty_mme`` or
    ``animals_have_fills``. More may come.
    """

    code: str
    text: str
    fills: tuple[int, ...] = ()


class PostedAlert(Shown):
    """A user reported misuse or diversion by this patient (rule 28). Only administrators see it."""

    posted_at: Moment
    author: str
    concern: str
    text: str


class Access(Shown):
    """Say who got fills of this patient, and when. Only administrators and the patient see it (rule 104)."""

    at: Moment
    name: str
    role: str
    on_behalf_of: str = ""


class HistoryReport(Shown):
    """The whole report. It has all records that were received before ``complete_to``, which is usually a minute ago at most.

    A report about a prescriber or pharmacy has a ``subject`` instead of a ``patient``. Its fills name one of the ``patients``.
    ``indicators`` lists what was reached, and is absent if that is nothing but an assessment cannot tell. Reports that were
    stored by version 0.1.0 have no ``assessments``.
    """

    report_id: str
    format: int = FORMAT
    made_at: Moment
    complete_to: Moment
    criteria: Criteria | None = None
    period: Period
    made_for: str
    role: str
    on_behalf_of: str | None = None
    state: str
    subject: str | None = None
    patient: ReportedPatient | None = None
    patients: tuple[Identity, ...] | None = None
    alerts: tuple[PostedAlert, ...] | None = None
    access: tuple[Access, ...] | None = None
    summary: Summary
    thresholds: Thresholds | None = None
    indicators: tuple[Indicator, ...] | None = None
    assessments: tuple[Assessment, ...] | None = None
    cautions: tuple[Caution, ...] = ()
    fills: tuple[Fill, ...] = ()
    prescribers: tuple[Prescriber, ...] = ()
    pharmacies: tuple[Pharmacy, ...] = ()
    notices: tuple[str, ...] = ()
    facts: tuple[Fact, ...] | None = None

    @property
    def made_on(self) -> date:
        """Return the day of the report."""
        return self.made_at.date()

    @property
    def is_patients_copy(self) -> bool:
        """Return whether the report is for the patient. ``made_for`` is then the administrator who made it (rule 104)."""
        return self.access is not None and self.alerts is None


class ListedPerson(Shown):
    """One person who may be meant. The list has no drugs, and the user chooses by ``no`` (rule 83).

    ``likeness``, ``agrees`` and ``differs`` are as in ``Similar``.
    """

    no: int
    last_name: str
    first_name: str
    date_of_birth: Day
    gender: str = "U"
    town: str = ""
    is_exact: bool = False
    middle_name: str = ""
    animal_name: str | None = None
    likeness: str | None = None
    agrees: tuple[str, ...] | None = None
    differs: tuple[str, ...] | None = None


class ListedRequest(Shown):
    """Say who asked for which patient's history, why, and what came of it.

    ``subject`` is the prescriber or pharmacy, if the request was for their fills. Only a request that was selected with ``only``
    has the last four fields: the ``persons`` whom its requester can choose now, the ids of its reports, oldest first, and for
    those who treat patients the ``patient_ids`` that ``patient.alert_posted`` takes. ``advice`` is the ``text`` of the last
    answer, if that warned of something. ``is_copy`` marks the request for a patient's own copy.
    """

    no: int
    request_id: str
    requester: str
    on_behalf_of: str = ""
    asked_at: Moment
    state: str
    patient: Criteria | None = None
    subject: str = ""
    period: Period
    case_number: str = ""
    reason: str = ""
    animal: Animal | None = None
    is_copy: bool | None = None
    requester_name: str | None = None
    on_behalf_of_name: str | None = None
    persons: tuple[ListedPerson, ...] | None = None
    report_ids: tuple[str, ...] | None = None
    patient_ids: tuple[str, ...] | None = None
    advice: str | None = None


AuditedAct = Literal[
    "search", "activity", "copy", "released", "reopened", "refused", "query", "user_audit", "patient_audit"
]
"""``released`` is a report that followed its search, after a choice or an approval. ``query`` is ``review.requested``."""
OwnFills = Literal["some", "none", "unknown"]


class AuditedSearch(Shown):
    """Say what a user asked about a patient, or got (rule 124).

    ``outcome`` is the present state of a request, or the code of a refusal. ``names`` are those that the user typed, and
    ``chosen`` the persons whom the user picked from a list. ``subject`` is the prescriber, pharmacy or user that it was about.
    ``role`` is the present one. ``is_attested`` tells that the request stated a current patient. ``own_fills`` tells whether the
    patient has any fill with a number of the clinician, the supervisor or their pharmacy.
    """

    at: Moment
    act: AuditedAct
    outcome: str | None = None
    requester: str
    requester_name: str | None = None
    role: str | None = None
    on_behalf_of: str | None = None
    on_behalf_of_name: str | None = None
    names: tuple[Similar, ...] = ()
    animal: Animal | None = None
    chosen: tuple[Similar, ...] = ()
    subject: str | None = None
    case_number: str | None = None
    reason: str | None = None
    is_attested: bool | None = None
    own_fills: OwnFills | None = None


class AuditedPerson(ListedPerson):
    """A person whom an audit may mean. It covers only those with ``is_included``."""

    patient_id: str
    is_included: bool


class SearchAudit(Shown):
    """A page of the searches by a user or for a patient, newest first. With ``next``, there are older ones (rule 124).

    ``user_name`` is absent if the audited id has no account. ``numbers`` has the users' present DEA numbers and NPIs, by account.
    """

    made_at: Moment
    made_for: str
    period: Period
    reason: str
    user_name: str | None = None
    persons: tuple[AuditedPerson, ...] = ()
    searches: tuple[AuditedSearch, ...]
    next: str | None = None
    numbers: dict[str, tuple[str, ...]] = Field(default_factory=dict)


class ProposedPerson(ReportedPatient):
    """Describe a person of a proposal. ``identities`` has all written forms, newest first.

    After ``patient.told_apart``, a person who is alone in a ZIP code has the ``patient_id`` for ``patient.merged``.
    """

    phone: str = ""
    prescribers: tuple[str, ...] = ()
    pharmacies: tuple[str, ...] = ()
    fills: int
    patient_id: str | None = None


class Proposal(Shown):
    """Two persons who may be one, or who may be mixed in one report (rule 117).

    ``evidence`` has short texts. ``merges`` are earlier merges that can be undone. ``patient_ids`` are for ``patient.merged`` or
    ``patient.told_apart``. The last three fields describe the latest decision, unless the proposal is open.
    """

    no: int
    kind: Literal["merge", "tell_apart"]
    state: str
    patient_ids: tuple[str, ...]
    found_at: Moment
    evidence: tuple[str, ...]
    text: str = ""
    persons: tuple[ProposedPerson, ...]
    merges: tuple[int, ...] = ()
    decided_at: Moment | None = None
    decided_by: str | None = None
    reason: str | None = None


class HistoryAnswer(Shown):
    """What ``sealed`` holds. The client compares both ids with those of its question: anyone can encrypt to a public key."""

    message_id: str
    request_id: str
    outcome: AnswerOutcome
    text: str | None = None
    """What to do now, for a person."""
    persons: tuple[ListedPerson, ...] = ()
    """The list to choose from. Beside a report without a ``patient``, it has the similar persons."""
    report: HistoryReport | None = None
    criteria: Criteria | None = None
    """With ``no-data``: what was searched for (rule 87)."""
    complete_to: Moment | None = None
    """Without a report: if it is set, records that were received from this moment on may be missing (rule 90)."""
    animal: Animal | None = None
    """The animal that was searched for in vain, or whose report this is. A report without fills does not say so itself."""
    requests: tuple[ListedRequest, ...] | None = None
    """A page of requests, newest first."""
    next: int | None = None
    """The value of ``before`` for the next page of requests. The last page has none."""
    proposals: tuple[Proposal, ...] | None = None
    """A page of proposals to merge patients."""
    card: Literal["valid", "not valid"] | None = None
    """The answer to ``card.checked``."""
    audit: SearchAudit | None = None
    """The answer to ``history.user_audited`` and ``history.patient_audited``."""
