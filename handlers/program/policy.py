"""Define the policy: all limits, deadlines and switches of the business rules, which a site can change through settings.

The defaults come from the program's manual. The rule numbers refer to the project's list of business rules, and IDs
such as F02 or R21 name the validation checks of submitted files and records.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import date, datetime, time, timedelta
from functools import cached_property
from importlib.util import find_spec, module_from_spec
from typing import Annotated, Literal
from zoneinfo import ZoneInfo

from holidays import HolidayBase, country_holidays
from pydantic import BaseModel, ConfigDict, Field, StringConstraints, field_validator, model_validator

from messages.asap.severities import Setting, validate_severities
from messages.asap.table import VERSIONS
from messages.ticket import Category
from messages.values.identifiers import NDC_DIGITS

Span = Annotated[str, StringConstraints(pattern=r"^[1-9][0-9]{0,3} (minutes?|hours?|business days?)$")]
"""A time span in a setting: ``30 minutes``, ``4 hours``, ``2 business days``."""


@dataclass(frozen=True, slots=True)
class Target:
    """A time span of the help desk (rule 71)."""

    number: int
    unit: str

    def as_time(self, business_day: timedelta) -> timedelta:
        """Return the time span for a given length of a business day."""
        unit = {"minute": timedelta(minutes=1), "hour": timedelta(hours=1), "business day": business_day}[self.unit]
        return self.number * unit


class CategoryTargets(BaseModel):
    """One target for each category. Each is its own setting."""

    model_config = ConfigDict(frozen=True, extra="forbid")

    critical: Span
    high: Span
    medium: Span
    low: Span

    def of(self, category: Category) -> Target:
        """Return the target of a category."""
        number, _, unit = str(getattr(self, category)).partition(" ")
        return Target(int(number), unit.removesuffix("s"))


class ResponseTargets(CategoryTargets):
    """The time to answer a ticket."""

    critical: Span = "30 minutes"
    high: Span = "2 hours"
    medium: Span = "1 business day"
    low: Span = "2 business days"


class ResolutionTargets(CategoryTargets):
    """The time to solve the problem."""

    critical: Span = "4 hours"
    high: Span = "2 business days"
    medium: Span = "10 business days"
    low: Span = "30 business days"


Days = Annotated[int, Field(ge=0, le=3660)]
Length = Annotated[int, Field(ge=1, le=3660)]
"""A number of days that cannot be 0. Pydantic would ignore such a bound on a field of the type ``Days``."""
Positive = Annotated[int, Field(ge=1, le=1_000_000)]
"""A count, or a length in hours or less. The limit keeps every computed moment within the calendar."""


class Policy(BaseModel):
    """The numbers of the rules. Days are calendar days in the programme's time zone."""

    model_config = ConfigDict(frozen=True)

    time_zone: str = Field("America/New_York", description="The time zone of the program. Calendar days follow it.")
    password_days: Length = Field(90, description="Days until a password expires (rule 32).")
    password_warning_days: Days = Field(9, description="Days before the expiry with a daily warning (rule 33).")
    password_length_min: int = Field(
        8, ge=1, le=128, description="The least number of characters in a password (rule 30)."
    )
    login_failures_max: int = Field(
        4, ge=1, le=100, description="The number of failed logins that lock an address (rule 37)."
    )
    login_window_minutes: Positive = Field(
        7 * 24 * 60, description="How long a failed login counts (rule 37). Failed logins are kept for a week at most."
    )
    lock_minutes: Positive = Field(
        10, description="How long the first lock of an address lasts (rule 37). Each further lock lasts twice as long."
    )
    login_sealed_minutes: Positive = Field(
        5, description="The greatest age of a sealed password when the login arrives (rule 38)."
    )
    reset_minutes: Positive = Field(20, description="How long a link for a new password works (rule 36).")
    resets_per_hour: Positive = Field(3, description="How many such links an address may request in an hour (rule 36).")
    session_idle_minutes: Positive = Field(15, description="Minutes without activity that end a session (rule 120).")
    session_hours: Positive = Field(12, description="Hours after which a session ends in any case (rule 120).")
    second_factor_required: bool = Field(
        default=True, description="Whether a session has no rights until its account has a second factor (rule 122)."
    )
    address_change_hours: Positive = Field(24, description="How long a link to a new email address works (rule 22).")
    credential_warning_days: tuple[Days, ...] = Field(
        (30, 14, 7, 1), description="Days before a credential expires on which its holder gets a warning (rule 21)."
    )
    invite_unregistered: bool = Field(
        default=False, description="Whether CSP holders without an account get reminders by email (rule 5)."
    )
    invitation_days: Length = Field(30, description="The least number of days between two such reminders (rule 5).")
    verification_hours: int = Field(
        48, ge=1, le=720, description="How long a link works that verifies an address (rule 13)."
    )
    verification_pause_minutes: int = Field(
        2, ge=0, le=1440, description="The pause before another such link may be requested (rule 13)."
    )
    registration_reminder_days: tuple[Days, ...] = Field(
        (7, 14), description="Days of waiting after which an applicant is reminded of what is missing (rule 12)."
    )
    registration_expiry_days: Length = Field(
        30, description="Days of waiting for the applicant after which a registration expires (rule 12)."
    )
    registration_late_days: Days = Field(
        14, description="Days of waiting for an administrator after which a registration is late (rule 11)."
    )
    registration_overdue_days: Days = Field(
        21, description="Days of waiting for an administrator after which a registration is overdue (rule 11)."
    )
    roster_days: Length = Field(
        180, description="Days after which a supervisor must confirm the list of delegates again (rule 23)."
    )
    roster_reminder_days: int = Field(
        30, ge=1, le=366, description="Days between two reminders to confirm that list (rule 23)."
    )
    defer_seconds: Positive = Field(
        60,
        description="The first wait of a message whose prerequisite is missing. Each further wait lasts twice as long.",
    )
    defer_days: Days = Field(7, description="Days that a message waits for its prerequisite. Then it is a dead letter.")
    retry_seconds: int = Field(
        5,
        ge=1,
        le=3600,
        description="The first wait of a message that failed. Each further wait lasts four times as long.",
    )
    retry_attempts_max: int = Field(
        5, ge=1, le=10, description="Attempts to handle a message that fails. Then it is a dead letter."
    )
    state: str = Field("CT", description="The state whose holidays are not business days (rules 40 and 72).")
    begins_on: Annotated[date, Field(ge=date(1970, 1, 1), le=date(2199, 12, 31))] | None = Field(
        None,
        description="The first day of duty after a switch from another system, such as 2027-03-01. Nothing earlier is late "
        "or missed, and until then sweeps send no email to users or pharmacies.",
    )
    closing_days: frozenset[date] = Field(frozenset(), description="Further days on which the program is closed.")
    help_desk_opens: time = Field(
        time(8), description="When the help desk opens, in the time zone of the program (rule 72)."
    )
    help_desk_closes: time = Field(time(17), description="When the help desk closes (rule 72).")
    ticket_response: ResponseTargets = Field(
        default_factory=ResponseTargets,
        description="The time to answer a ticket, by category (rule 71), such as TICKET_RESPONSE__HIGH=3 hours. For critical "
        "tickets the clock never stops.",
    )
    ticket_resolution: ResolutionTargets = Field(
        default_factory=ResolutionTargets, description="The time to solve a ticket, by category (rule 71)."
    )
    ticket_warning_percent: int = Field(
        80,
        ge=1,
        le=99,
        description="The part of that time after which the administrators get a warning, in percent (rule 74).",
    )
    ticket_reopen_days: Days = Field(14, description="Days after its end in which a ticket can be reopened (rule 75).")
    authorisation_failures_max: Positive = Field(
        5,
        description="Messages without permission that a sender may send in a day. More open a conduct case (rules 25 and 61).",
    )
    mails_per_recipient_hour: Positive = Field(
        30,
        description="Emails to one recipient in an hour. Further ones are delayed, except urgent ones.",
    )
    transient_bounces_max: int = Field(
        5,
        ge=2,
        description="How many transient bounces count as a permanent one.",
    )
    transient_bounce_days: Days = Field(30, description="Days in which these transient bounces must happen.")
    inbox_days: int = Field(
        400,
        ge=90,
        le=36_600,
        description="Days in which the inbox recognizes a repeated message. Then only its sender and time are kept (rule 50).",
    )
    report_years: int = Field(
        6, ge=6, le=100, description="Years for which the stored copy of a history report is kept (rule 112)."
    )
    refused_days: int = Field(30, ge=1, le=90, description="Days for which a refused message is kept for operators.")
    outbox_days: int = Field(
        90, ge=14, le=36_600, description="Days for which the texts of emails, events and answers are kept."
    )
    review_supply_days_max: Days = Field(
        3, description="Days of supply that need no review before the prescription (rule 51)."
    )
    review_window_days: Days = Field(
        1, description="Days before the prescription in which the review may happen (rule 51)."
    )
    review_days: Length = Field(90, description="Days between two reviews of a treatment (rules 52 and 55).")
    review_days_schedule_v: Length = Field(
        365, description="Days between two reviews of a treatment with Schedule V drugs only (rules 53 and 55)."
    )
    review_reminder_days: frozenset[Days] = Field(
        frozenset({14, 7, 1, 0}),
        description="Days before a review is due on which a reminder is sent (rule 55). Setting this, even to its default, "
        "replaces the weekly email with daily delivery.",
    )
    review_overdue_days: Length = Field(
        7,
        description="Days between two reminders of an overdue review (rule 55). Setting this, even to its default, "
        "replaces the weekly email with daily delivery.",
    )
    treatment_gap_days: Days = Field(30, description="Days without supply after which a treatment has ended (rule 54).")
    treatment_prolonged_days: Days = Field(90, description="Days after which a treatment is prolonged (rule 54).")
    alert_window_days: Length = Field(
        90, description="Days in which an alert counts prescribers and dispensers (rule 29)."
    )
    alert_prescribers: int = Field(
        0, ge=0, description="The number of prescribers for an alert (rule 29). 0 switches this limit off."
    )
    alert_dispensers: int = Field(
        0,
        ge=0,
        description="The number of dispensers for an alert (rule 29). If both limits are set, both must be reached.",
    )
    alert_opioid_with_benzodiazepine: bool = Field(
        False, description="Whether overlapping supplies of an opioid and a benzodiazepine raise an alert (rule 29)."
    )
    alert_daily_mme: int = Field(
        0, ge=0, description="Daily morphine milligram equivalents that raise an alert (rule 29). 0 switches this off."
    )
    figures_page: bool = Field(
        False, description='Whether a sweep computes the quarters for the administrators\' page "Figures" (rule 128).'
    )
    figures_email: bool = Field(
        False, description="Whether prescribers get an email with their figures after each quarter (rule 128)."
    )
    check_severities: dict[str, Setting] = Field(
        default_factory=dict,
        description='Severities of checks by id, such as {"F10": "file"}. They are file, error, warning or off. The checks R02, '
        "R03, R08, R11, R18 and those that every file needs cannot change.",
    )
    asap_versions: frozenset[str] = Field(
        frozenset(VERSIONS), min_length=1, description="The accepted ASAP versions of files (check F02, rule 45)."
    )
    ndc_digits: int = Field(
        NDC_DIGITS,
        ge=11,
        le=12,
        description="Digits of an NDC (check R09). After a change the table of monitored drugs is loaded again.",
    )
    drug_table_days_max: int = Field(
        35, ge=1, le=3650, description="Days after which the table of drugs is too old, and needs a person (rule 44)."
    )
    faults_listed_max: int = Field(
        100,
        ge=1,
        le=1000,
        description="The number of errors that a report lists (rule 47). It always says how many there are.",
    )
    file_segments_max: int = Field(
        1_000_000, ge=100, description="The largest number of segments in a file (check F15)."
    )
    segment_chars_max: int = Field(
        8_192, ge=1024, le=65_536, description="The largest number of characters in a segment (check F15)."
    )
    file_unpacked_bytes_max: int = Field(
        64 * 1024 * 1024,
        ge=1024,
        le=96 * 1024 * 1024,
        description="The largest size of an unpacked file in bytes (check F15).",
    )

    short_supply_hours: int = Field(
        48,
        ge=0,
        le=8784,
        description="A supply of at most so many hours is exempt or not reportable (rules 43 and 44).",
    )
    veterinarian_report_days: Length = Field(7, description="Days in which a veterinarian must report again (rule 41).")
    overdue_notice_days: tuple[Annotated[int, Field(ge=1, le=366)], ...] = Field(
        (1, 3, 5),
        min_length=1,
        description="Business days on which an overdue dispenser gets an email (rule 42). Later the administrators see it in "
        "their list.",
    )
    error_reminder_days: Days = Field(7, description="Days with a daily reminder of records in error (rule 47).")
    unregistered_submitter: Literal["accept", "warn", "refuse"] = Field(
        "refuse",
        description="What happens to records if their dispenser is not registered for the sender (rule 61).",
    )
    unknown_dispenser_holds: bool = Field(
        False, description="Whether records of an unknown dispenser wait until it is registered (check R21)."
    )

    history_days: Length = Field(
        365, description="Days that a patient's history covers if the request names no period."
    )
    history_days_max: Length = Field(1096, description="The largest number of days that a patient's history covers.")
    history_searches_max: Positive = Field(
        30, description="Searches that one user may make in 10 minutes. It slows down the misuse of a stolen account."
    )
    history_choice_minutes: Positive = Field(
        15, description="How long a user may choose from a list of persons (rule 83)."
    )
    history_collect_days: Length = Field(
        30, description="Days in which an investigator may collect an approved history (rule 97)."
    )

    @field_validator("check_severities", mode="before")
    @classmethod
    def _severities_can_be_set(cls, value: object) -> object:
        """Check all severities together, so that all errors are reported at once."""
        if isinstance(value, Mapping) and (errors := validate_severities(value)):
            raise ValueError("; ".join(errors))
        return value

    @field_validator("begins_on", mode="before")
    @classmethod
    def _empty_is_no_day(cls, value: object) -> object:
        return None if value == "" else value

    @field_validator("asap_versions")
    @classmethod
    def _versions_are_known(cls, value: frozenset[str]) -> frozenset[str]:
        if value - set(VERSIONS):
            raise ValueError(f"must be some of {', '.join(VERSIONS)}")
        return value

    @model_validator(mode="after")
    def _help_desk_has_hours(self) -> Policy:
        if self.help_desk_closes <= self.help_desk_opens:
            raise ValueError("the help desk must close after it opens, on the same day")
        return self

    @property
    def zone(self) -> ZoneInfo:
        """Return the program's time zone."""
        return ZoneInfo(self.time_zone)

    @cached_property
    def holidays(self) -> HolidayBase:
        """Return the holidays of the state. Each year is computed when it is first needed."""
        # Importing ``holidays.countries`` would load 250 countries. Registering it as an empty package skips its
        # ``__init__``, so that only the module for the US is loaded.
        package = find_spec("holidays.countries")
        assert package is not None
        sys.modules.setdefault(package.name, module_from_spec(package))
        return country_holidays("US", subdiv=self.state)

    @property
    def state_name(self) -> str:
        """The name of the state, such as Connecticut."""
        names = self.holidays.subdivisions_aliases
        return next((name for name, code in names.items() if code == self.state), self.state)

    @property
    def first_day(self) -> date:
        """The first day on which deadlines apply, after a cutover from another system. Without one, they always apply."""
        return self.begins_on or date.min

    @property
    def has_daily_review_reminders(self) -> bool:
        """Whether the site has set either review reminder setting, to any value. If not, reminders are weekly (rule 55)."""
        return not self.model_fields_set.isdisjoint({"review_reminder_days", "review_overdue_days"})

    def day_begins(self, day: date) -> datetime:
        """Return the moment when a calendar day begins in the program's time zone."""
        return datetime.combine(day, time.min, tzinfo=self.zone)

    def local_date(self, moment: datetime) -> date:
        """Return the calendar day of a moment in the program's time zone."""
        return moment.astimezone(self.zone).date()
