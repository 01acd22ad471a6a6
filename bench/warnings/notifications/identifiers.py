"""A year in which prescribers and patients are not always reported with their usual identifiers.

All shares are assumptions. Each form occurs in practices that always search, and in one in which only a colleague does.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from datetime import date, timedelta
from enum import Enum

from bench.warnings.notifications.measures import Measure
from bench.warnings.notifications.prescriber_measures import compare_months
from bench.warnings.notifications.prescribers import (
    Behavior,
    Practice,
    Prescriber,
    Prescription,
    Searches,
    Treatment,
    add_observations,
)
from bench.warnings.notifications.script import EVENING_HOUR, FIRST_DAY, OFFICE_HOUR, Script, Step, Transcript
from bench.warnings.people import SPELLINGS, Census, Form
from bench.warnings.products import TRAMADOL, Packages
from bench.warnings.story import Story
from bench.warnings.story import day as iso_day
from tests.helpers.histories import OFFICE
from tests.helpers.people import PRESCRIBER, RESIDENT, own_numbers


class _Kind(Enum):
    """What is unusual about a prescriber."""

    USUAL = "the usual identifiers"
    ONLY_NPI = "only an NPI"
    MISSPELLED = "a misspelled name, and a hospital's DEA number"
    FORMER_NAME = "a former name, and an unregistered DEA number"
    GRADUATE = "a resident who gets a DEA number"
    CLOSED = "a resident whose account is closed"
    REGISTERED_AGAIN = "a resident who registers again with a DEA number"


_RESIDENTS = (_Kind.MISSPELLED, _Kind.GRADUATE, _Kind.CLOSED, _Kind.REGISTERED_AGAIN)
_USUAL_PRACTICES, _PRACTICES_PER_OTHER_KIND = 28, 2
_PATIENTS_PER_PRACTICE = 18
_PRESCRIPTION_COUNTS = (1, 1, 1, 2, 6, 12)
_SUPPLY_DAYS = 30
_CHANGE_DAY = -130
"""On this day's evening, residents get a DEA number or close their account. The list is read a few days later."""
_OTHER_FORM_SHARE = 0.25
"""The share of a prescriber's patients whose pharmacy reports only the NPI, or the misspelled or former name."""
_UNKNOWN_SEX_SHARE = 0.05
"""The share of patients whose first one or two fills have the sex U."""
_NEW_NAME_SHARE = 0.05
"""The share of long-term patients who get a new last name."""
_TWIN_SHARE = _NAMESAKE_SHARE = 0.05


@dataclass
class MixedYear:
    """A script, and what really happened in it."""

    script: Script
    practices: list[Practice] = field(default_factory=list)
    stories_by_search: dict[Step, Story] = field(default_factory=dict)


@dataclass(frozen=True)
class _Career:
    """One prescriber's accounts and numbers."""

    kind: _Kind
    before: Prescriber
    after: Prescriber
    """The prescriber after ``_CHANGE_DAY``."""
    other_form: dict[str, str] | None
    """How some pharmacies report the prescriber instead."""

    def on(self, day: int) -> Prescriber:
        return self.before if day <= _CHANGE_DAY else self.after


def write_mixed_year(census: Census, packages: Packages) -> MixedYear:
    writer = _MixWriter(census, packages)
    for kind in _Kind:
        for _ in range(_USUAL_PRACTICES if kind is _Kind.USUAL else _PRACTICES_PER_OTHER_KIND):
            writer.add_practice(kind, Searches.ALWAYS)
        writer.add_practice(kind, Searches.ONLY_A_COLLEAGUE)
    add_observations(writer.year.script, writer.stories)
    return writer.year


def measure_mixed_year(year: MixedYear, transcript: Transcript) -> list[Measure]:
    blamed = Measure("reviewed prescriptions that are listed as missed, with mixed identifiers")
    overlooked = Measure("unreviewed prescriptions that count as reviewed, with mixed identifiers", "0")
    for practice in year.practices:
        for month in compare_months(practice, transcript):
            if practice.behavior.searches is Searches.ALWAYS:
                blamed.add(practice.behavior.name, month.excess, month.reviewed)
            else:
                overlooked.add(practice.behavior.name, month.shortfall, month.unreviewed)
    strangers = Measure("searches whose report has another person's fill", "0")
    for search, story in year.stories_by_search.items():
        own_prescriptions = {record["prescription_number"] for _, record in story.sent}
        strangers.add("", not own_prescriptions.issuperset(transcript.results[search]))
    return [blamed, overlooked, strangers]


class _MixWriter:
    """Adds practices and their patients to a year."""

    def __init__(self, census: Census, packages: Packages) -> None:
        # By default, check R22 rejects a record whose prescriber has only an NPI.
        self.year = MixedYear(Script(settings={"check_severities": {"R22": "warning"}}))
        self.stories: list[Story] = []
        self._script = self.year.script
        self._census = census
        self._chance = census.chance
        self._packages = packages

    def add_practice(self, kind: _Kind, searches: Searches) -> None:
        name = f"practice{len(self.year.practices)}"
        hospital = own_numbers(f"{name}-hospital")["dea_number"]
        career = self._add_prescriber(kind, name, hospital)
        colleague_id = ""
        if searches is Searches.ONLY_A_COLLEAGUE:
            colleague_id = f"{name}-colleague"
            numbers = {"npi": own_numbers(colleague_id)["npi"], "institution": hospital, "suffix": "R2"}
            self._script.add_account(colleague_id, RESIDENT, last_name=self._census.name("last"), **numbers)
        unregistered = Prescriber(name, career.before.reported_as | {"dea": hospital})
        practice = Practice(Behavior(kind.value, searches, 0), [career.before, career.after, unregistered])
        practice.treatments += [self._add_patient(career, colleague_id) for _ in range(_PATIENTS_PER_PRACTICE)]
        self.year.practices.append(practice)

    def _add_prescriber(self, kind: _Kind, account_id: str, hospital: str) -> _Career:
        own_dea, npi = own_numbers(account_id)["dea_number"], own_numbers(account_id)["npi"]
        account = {"last_name": self._census.name("last"), "npi": npi}
        person = account | {"first_name": "SAM"}
        at_hospital = person | {"dea": hospital}
        before = after = Prescriber(account_id, person | {"dea": own_dea})
        if kind in _RESIDENTS:
            self._script.add_account(account_id, RESIDENT, institution=hospital, suffix="R1", **account)
            before = Prescriber(account_id, at_hospital | {"dea_suffix": "R1"})
        else:
            self._script.add_account(account_id, PRESCRIBER, dea=own_dea, **account)
        other_form = None
        match kind:
            case _Kind.ONLY_NPI:
                other_form = person
            case _Kind.MISSPELLED:
                after = before
                other_form = at_hospital | SPELLINGS["last name mistyped"](person, self._census)
            case _Kind.FORMER_NAME:
                other_form = at_hospital | SPELLINGS["new last name"](person, self._census)
            case _Kind.GRADUATE:
                request = {"account_id": account_id, "change_id": account_id}
                self._change("account.dea_number_requested", request | {"dea_number": own_dea})
                self._decide("account.change_decided", request | {"decision": "approve"})
            case _Kind.CLOSED | _Kind.REGISTERED_AGAIN:
                other_form = at_hospital
                self._decide("account.deactivated", {"account_id": account_id, "ground": "on_request"})
        if kind is _Kind.REGISTERED_AGAIN:
            after = Prescriber(f"{account_id}-new", after.reported_as)
            new_account = {"account_id": after.account_id, "role": PRESCRIBER, "numbers": account | {"dea": own_dea}}
            self._script.add(_CHANGE_DAY, EVENING_HOUR, "open_account", supervisor="", **new_account)
        return _Career(kind, before, after, other_form)

    def _change(self, kind: str, fields: dict[str, str]) -> None:
        self._script.add_message(_CHANGE_DAY, EVENING_HOUR, kind, fields)

    def _decide(self, kind: str, fields: dict[str, str]) -> None:
        self._change(kind, fields | {"administrator": OFFICE.administrators[0]})

    def _add_patient(self, career: _Career, colleague_id: str) -> Treatment:
        """Add a patient's fills, and a search on the day of each prescription, by the colleague if there is one."""
        story = self._add_story(self._census.person(date(1940, 1, 1) + timedelta(self._chance.randrange(60 * 365))))
        self._add_similar_people(story.person)
        days = list(self._plan_days(last_day=_CHANGE_DAY if career.kind is _Kind.CLOSED else -4))
        has_other_form = self._chance.random() < _OTHER_FORM_SHARE
        fills_without_sex = self._chance.choice((1, 2)) if self._chance.random() < _UNKNOWN_SEX_SHARE else 0
        renamed_on = self._plan_new_name(days)
        chart = story.person
        prescriptions, searches = [], []
        for day in days:
            prescriber = career.on(day)
            reported_as = career.other_form if has_other_form and career.other_form else prescriber.reported_as
            record = story.fill(TRAMADOL, 3, _SUPPLY_DAYS, day, prescriber=reported_as)
            if len(story.sent) <= fills_without_sex:
                record["patient"]["gender"] = "U"
            if day == renamed_on and self._chance.random() < 0.5:  # The new name first appears on a refill.
                _, previous = story.sent[-2]
                previous["refills_authorized"] = 1
                shared_fields = ("prescription_number", "written_on", "prescriber", "refills_authorized")
                record |= {name: previous[name] for name in shared_fields} | {"fill_number": 1}
            if record["written_on"] == iso_day(day):
                prescriptions.append(Prescription(day, day, _SUPPLY_DAYS))
                searches.append(self._add_search(colleague_id or prescriber.account_id, day, story, chart))
            if day == renamed_on:  # The pharmacy has the new name one visit before the practice.
                new_name = SPELLINGS["new last name"](chart, self._census)
                chart = chart | new_name
                story.forms[0] |= new_name
                record["patient"] |= new_name
        return Treatment(career.before, prescriptions, [] if colleague_id else searches)

    def _plan_days(self, last_day: int) -> Iterator[int]:
        day = self._chance.randint(FIRST_DAY + 5, last_day)
        for _ in range(self._chance.choice(_PRESCRIPTION_COUNTS)):
            if day <= last_day:
                yield day
            day += _SUPPLY_DAYS + self._chance.randint(-2, 3)

    def _plan_new_name(self, days: Sequence[int]) -> int | None:
        is_renamed = len(days) > 2 and self._chance.random() < _NEW_NAME_SHARE
        return self._chance.choice(days[1:]) if is_renamed else None

    def _add_search(self, user: str, day: int, story: Story, chart: Form) -> Step:
        typed = [chart["first_name"], chart["last_name"], chart["date_of_birth"]]
        recognized = [[*typed, chart["city"]], [typed[0], story.person["last_name"], typed[2], chart["city"]]]
        search = self._script.add(day, OFFICE_HOUR, "read_history", user=user, typed=typed, recognized=recognized)
        self.year.stories_by_search[search] = story
        return search

    def _add_similar_people(self, person: Form) -> None:
        """Give some patients a twin or a namesake, with one fill that is too short to need a review."""
        born_on = date.fromisoformat(person["date_of_birth"])
        others = []
        if self._chance.random() < _TWIN_SHARE:
            others.append(self._census.relative(person, born_on))
        if self._chance.random() < _NAMESAKE_SHARE:
            names = {name: person[name] for name in ("first_name", "last_name")}
            others.append(self._census.person(born_on, person["gender"]) | names)
        for other in others:
            self._add_story(other).fill(TRAMADOL, 3, 3, FIRST_DAY)

    def _add_story(self, person: Form) -> Story:
        self.stories.append(Story(len(self.stories), person, self._census, self._packages))
        return self.stories[-1]
