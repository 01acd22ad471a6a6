"""Practices whose prescribers search for their patients as the law requires, and practices whose prescribers do not."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import date, timedelta
from enum import Enum, auto
from itertools import count, cycle

from bench.warnings.notifications.script import EVENING_HOUR, FIRST_DAY, OFFICE_HOUR, Script, Step
from bench.warnings.people import SPELLINGS, Census, Form, as_kept
from bench.warnings.products import HYDROCODONE, OXYCODONE, TRAMADOL, Packages
from bench.warnings.story import Story
from bench.warnings.story import day as iso_day
from tests.helpers.people import DELEGATE, PRESCRIBER, RESIDENT, own_numbers

REVIEW_INTERVAL_DAYS = 90
NOTICE_DAYS = 14
"""A review is announced during the two weeks before it is due."""
MISSED_REVIEW_WINDOW_DAYS = 31
"""The administrators' list covers today and the 30 days before."""
_LAST_VISIT_DAY = -4
"""The last fill is reported before the year ends."""
_BIRTH_DATES, _PEOPLE_PER_BIRTH_DATE = 50, 41
"""A state with 1.2 million patients has 41 for each birth date."""
_SIMILAR_STRANGER_SHARE = 0.1
"""The share of patients for whom a stranger has the same first name and birth date."""
_NAME_DIFFERENCES = (
    "nickname",
    "last name mistyped",
    "nickname",
    "first name mistyped",
    "double last name",
    "new last name",
    "birth date mistyped",
)
"""How a prescriber's chart differs from the pharmacy's record. Patients take these in turn."""
_PHARMACY_MISTAKES = ("nickname", "last name mistyped", "first name mistyped", "birth date mistyped")
"""How one pharmacy misspells a patient. Patients take these in turn."""
_TWINS = (
    (("MARIA", "F"), ("MARIE", "F")),
    (("DANIEL", "M"), ("DANIELA", "F")),
    (("JAYDEN", "M"), ("KAYDEN", "M")),
    (("MARY ANN", "F"), ("MARY BETH", "F")),
    (("ANNA", "F"), ("ANNE", "F")),
    (("PAULA", "F"), ("PAUL", "M")),
    (("RONALD", "M"), ("DONALD", "M")),
)
"""The first names and sexes of twins whose names differ as little as a typo."""


class Searches(Enum):
    """When, and for whom, a practice searches."""

    ALWAYS = auto()
    THROUGH_DELEGATE = auto()
    UNDER_ANOTHER_SPELLING = auto()
    ALWAYS_BUT_PHARMACY_MISSPELLS = auto()
    NEVER = auto()
    WHEN_REVIEW_IS_DUE = auto()
    WHEN_REMINDED = auto()
    AT_THE_WRONG_TIME = auto()
    FOR_SOMEBODY_ELSE = auto()
    FOR_THE_TWIN = auto()
    WITHOUT_OPENING_THE_REPORT = auto()
    WITHOUT_OPENING_ANOTHER_SPELLING = auto()
    ONLY_A_COLLEAGUE = auto()


class Dea(Enum):
    """Which DEA number the pharmacies report. They always report the prescriber's own name and NPI."""

    REGISTERED = auto()
    SECOND_OFFICE = auto()
    HOSPITAL_WITHOUT_SUFFIX = auto()


@dataclass(frozen=True)
class Behavior:
    """A kind of practice."""

    name: str
    """The label in the printed figures."""
    searches: Searches
    """When and for whom it searches."""
    short_term_patients: int
    """The patients of each practice who get one or two prescriptions for a week."""
    long_term_patients: int = 0
    """The patients of each practice who get a new prescription whenever the last one runs out."""
    practices: int = 1
    """The number of such practices."""
    dea: Dea = Dea.REGISTERED
    """The DEA number on its records."""
    has_namesakes: bool = False
    """Whether each patient has the same names and birth date as somebody in another town."""
    has_twins: bool = False
    """Whether each patient has a twin with a similar name, and with a record."""
    days_supply: int = 30
    """The number of days for which each long-term prescription lasts."""


IGNORES_REMINDERS = Behavior("50 long-term patients, ignores reminders", Searches.NEVER, 0, 50)
_BEHAVIORS = (
    Behavior("registered DEA number", Searches.ALWAYS, 22, 4, practices=10),
    Behavior("a delegate searches", Searches.THROUGH_DELEGATE, 20, 4),
    Behavior("second DEA number", Searches.ALWAYS, 15, 4, practices=2, dea=Dea.SECOND_OFFICE),
    Behavior("hospital DEA number", Searches.ALWAYS, 45, 5, dea=Dea.HOSPITAL_WITHOUT_SUFFIX),
    Behavior("patients with a namesake", Searches.ALWAYS, 8, 2, has_namesakes=True),
    Behavior("chart and pharmacy differ", Searches.UNDER_ANOTHER_SPELLING, 17, 4, practices=2),
    IGNORES_REMINDERS,
    Behavior("never searches, second DEA number", Searches.NEVER, 5, 6, dea=Dea.SECOND_OFFICE),
    Behavior("never searches, hospital DEA number", Searches.NEVER, 15, 5, dea=Dea.HOSPITAL_WITHOUT_SUFFIX),
    Behavior("searches only when a review is due", Searches.WHEN_REVIEW_IS_DUE, 0, 12, practices=2),
    Behavior("searches too early or too late", Searches.AT_THE_WRONG_TIME, 20),
    Behavior("searches for somebody else with that birth date", Searches.FOR_SOMEBODY_ELSE, 20),
    Behavior("does not open a listed patient", Searches.WITHOUT_OPENING_THE_REPORT, 5, 3, has_namesakes=True),
    Behavior("only a hospital colleague searches", Searches.ONLY_A_COLLEAGUE, 20, dea=Dea.HOSPITAL_WITHOUT_SUFFIX),
    Behavior("a pharmacy's typos and nicknames", Searches.ALWAYS_BUT_PHARMACY_MISSPELLS, 12, 12, practices=3),
    Behavior("patients with a twin", Searches.ALWAYS, 10, 4, has_twins=True),
    Behavior("searches for the patient's twin", Searches.FOR_THE_TWIN, 21, 7, has_twins=True),
    Behavior("does not open another spelling", Searches.WITHOUT_OPENING_ANOTHER_SPELLING, 0, 7),
    Behavior("90-day supplies, ignores reminders", Searches.NEVER, 0, 12, days_supply=90),
    Behavior("90-day supplies, acts on reminders", Searches.WHEN_REMINDED, 0, 50, days_supply=90),
)
_RESIDENTS_PER_HOSPITAL = 5


@dataclass(frozen=True)
class Prescriber:
    """A prescriber who has an account."""

    account_id: str
    """The ID of the account."""
    reported_as: dict[str, str]
    """The prescriber as pharmacies report them."""

    @property
    def email(self) -> str:
        """Return the email address of the account."""
        return f"{self.account_id}@example.org"


@dataclass(frozen=True)
class Prescription:
    """A prescription for more than three days, which therefore needs a review."""

    written_day: int
    """The day on which it was written."""
    filled_day: int
    """The day on which it was filled. The pharmacy reports it during the following night."""
    days_supply: int
    """The number of days for which it lasts."""


@dataclass
class Treatment:
    """What one prescriber did for one patient. No gap between two supplies is long enough to end the treatment."""

    prescriber: Prescriber
    """Who wrote the prescriptions."""
    prescriptions: Sequence[Prescription]
    """The prescriptions, oldest first."""
    searches: list[Step] = field(default_factory=list)
    """The searches for this patient by the prescriber or a delegate."""


@dataclass
class Practice:
    """One prescriber, or the residents of one hospital."""

    behavior: Behavior
    """What the prescribers really do."""
    prescribers: Sequence[Prescriber]
    """The prescribers."""
    treatments: list[Treatment] = field(default_factory=list)
    """One treatment for each patient."""


def write_prescriber_year(census: Census, packages: Packages) -> tuple[Script, list[Practice]]:
    """Return the script of the year, and what really happened in it."""
    writer = _YearWriter(census, packages)
    practices = []
    for behavior in _BEHAVIORS:
        for _ in range(behavior.practices):
            practices.append(writer.add_practice(behavior, f"practice{len(practices)}"))
    writer.add_strangers()
    add_observations(writer.script, writer.stories)
    return writer.script, practices


def add_observations(script: Script, stories: Sequence[Story]) -> None:
    """Report the fills, run the daily jobs, and read the administrators' list once a month."""
    script.add_fills(stories)
    script.add_daily_jobs("reviews")
    for day in range(0, FIRST_DAY, -MISSED_REVIEW_WINDOW_DAYS):
        script.add(day, OFFICE_HOUR, "read_list", request={"list": "today", "only": "reviews-missed"})
    script.add(0, EVENING_HOUR, "read_projection_seconds")


def _plan_reminded_searches(day: int) -> list[int]:
    """Return the day of the first search, and then each Monday on which the next review is first announced."""
    days = []
    while day <= 0:
        days.append(day)
        day += REVIEW_INTERVAL_DAYS - NOTICE_DAYS
        day += -date.fromisoformat(iso_day(day)).weekday() % 7
    return days


class _YearWriter:
    """Adds practices and their patients to a script."""

    def __init__(self, census: Census, packages: Packages) -> None:
        self.script = Script()
        self.stories: list[Story] = []
        self._census = census
        self._chance = census.chance
        self._packages = packages
        self._differences = count()
        self._mistakes = cycle(_PHARMACY_MISTAKES)
        self._twins = cycle(_TWINS)
        offsets = self._chance.sample(range(60 * 365), _BIRTH_DATES)
        self._birth_dates = [date(1940, 1, 1) + timedelta(days=offset) for offset in offsets]

    def add_practice(self, behavior: Behavior, name: str) -> Practice:
        size = _RESIDENTS_PER_HOSPITAL if behavior.dea is Dea.HOSPITAL_WITHOUT_SUFFIX else 1
        prescribers = [self._add_prescriber(behavior, name, number) for number in range(size)]
        practice = Practice(behavior, prescribers)
        courses = [self._plan_short_course() for _ in range(behavior.short_term_patients)]
        courses += [self._plan_long_course(behavior) for _ in range(behavior.long_term_patients)]
        for prescriptions in courses:
            treatment = Treatment(self._chance.choice(prescribers), prescriptions)
            self._add_patient(practice, treatment)
            practice.treatments.append(treatment)
        return practice

    def add_strangers(self) -> None:
        """Give each birth date as many people as it has in a state."""
        people = Counter(story.person["date_of_birth"] for story in self.stories)
        for born_on in self._birth_dates:
            for _ in range(_PEOPLE_PER_BIRTH_DATE - people[born_on.isoformat()]):
                self._add_stranger(self._census.person(born_on))

    def _add_prescriber(self, behavior: Behavior, practice_name: str, number: int) -> Prescriber:
        account_id = f"{practice_name}-{number}"
        last_name = self._census.name("last")
        numbers = own_numbers(account_id)
        npi = numbers["npi"]
        unregistered_dea = own_numbers(practice_name)["dea_number"]
        if behavior.dea is Dea.HOSPITAL_WITHOUT_SUFFIX:
            hospital = {"institution": unregistered_dea, "suffix": f"R{number}"}
            self.script.add_account(account_id, RESIDENT, last_name=last_name, npi=npi, **hospital)
        else:
            self.script.add_account(account_id, PRESCRIBER, last_name=last_name, npi=npi, dea=numbers["dea_number"])
        if behavior.searches is Searches.THROUGH_DELEGATE:
            self.script.add_account(f"{account_id}-delegate", DELEGATE, supervisor=account_id)
        dea = numbers["dea_number"] if behavior.dea is Dea.REGISTERED else unregistered_dea
        return Prescriber(account_id, {"dea": dea, "npi": npi, "last_name": last_name, "first_name": "SAM"})

    def _plan_short_course(self) -> list[Prescription]:
        """Return a week's supply after surgery. Three in ten are renewed, up to three days early."""
        day = self._chance.randint(FIRST_DAY + 10, _LAST_VISIT_DAY - 10)
        prescriptions = [Prescription(day, day + self._chance.choice((0, 0, 1)), 7)]
        if self._chance.random() < 0.3:
            renewal_day = day + self._chance.randint(4, 7)
            prescriptions.append(Prescription(renewal_day, renewal_day, 7))
        return prescriptions

    def _plan_long_course(self, behavior: Behavior) -> list[Prescription]:
        """Return consecutive prescriptions, each up to two days early or three days late."""
        lasts_all_year = behavior is IGNORES_REMINDERS or behavior.searches is Searches.WHEN_REMINDED
        day = FIRST_DAY + self._chance.randint(5, 95 if lasts_all_year else 200)
        months = 13 if lasts_all_year else self._chance.randint(4, 12)
        prescriptions = []
        while day <= _LAST_VISIT_DAY and len(prescriptions) * behavior.days_supply < months * 30:
            prescriptions.append(Prescription(day, day + self._chance.choice((0, 0, 1, 2)), behavior.days_supply))
            day += behavior.days_supply + self._chance.randint(-2, 3)
        return prescriptions

    def _add_patient(self, practice: Practice, treatment: Treatment) -> None:
        """Add a patient who is new to the program, with their fills and the searches for them."""
        person = self._census.person(self._chance.choice(self._birth_dates))
        searches = practice.behavior.searches
        twin = self._add_twin(person) if practice.behavior.has_twins else person
        chart = twin if searches is Searches.FOR_THE_TWIN else self._write_chart(person, searches)
        story = self._add_story(person)
        misspelled = (
            self._plan_misspelled_fills(story, treatment) if searches is Searches.ALWAYS_BUT_PHARMACY_MISSPELLS else ()
        )
        self._add_similar_people(person, practice.behavior)
        drug = self._chance.choice((TRAMADOL, HYDROCODONE[5], OXYCODONE[5]))
        for prescription in treatment.prescriptions:
            fields = {"written_on": iso_day(prescription.written_day), "prescriber": treatment.prescriber.reported_as}
            pharmacy = int(prescription in misspelled)
            story.fill(drug, 3, prescription.days_supply, prescription.filled_day, pharmacy=pharmacy, **fields)
        for day in self._plan_search_days(searches, treatment.prescriptions):
            self._add_search(practice, treatment, day, chart, [person, *story.forms.values()])

    def _add_twin(self, person: Form) -> Form:
        """Give a person a twin's name, and add the other twin."""
        (person["first_name"], person["gender"]), (first_name, sex) = next(self._twins)
        twin = self._census.relative(person, date.fromisoformat(person["date_of_birth"]), sex)
        twin["first_name"] = first_name
        self._add_stranger(twin)
        return twin

    def _plan_misspelled_fills(self, story: Story, treatment: Treatment) -> Sequence[Prescription]:
        """Let a second pharmacy misspell the patient, and return the one to three consecutive prescriptions that it fills."""
        changed_fields = SPELLINGS[next(self._mistakes)](story.person, self._census)
        story.forms[1] = as_kept(story.person | changed_fields, self._chance)
        first = self._chance.randrange(len(treatment.prescriptions))
        return treatment.prescriptions[first : first + self._chance.choice((1, 1, 2, 3))]

    def _write_chart(self, person: Form, searches: Searches) -> Form:
        """Return the patient as the practice types them into a search."""
        if searches in (Searches.UNDER_ANOTHER_SPELLING, Searches.WITHOUT_OPENING_ANOTHER_SPELLING):
            difference = _NAME_DIFFERENCES[next(self._differences) % len(_NAME_DIFFERENCES)]
            changed_fields = SPELLINGS[difference](person, self._census)
            return person | changed_fields
        if searches is Searches.FOR_SOMEBODY_ELSE:
            return person | {"last_name": self._census.name("last", other_than=person["last_name"])}
        return person

    def _add_similar_people(self, person: Form, behavior: Behavior) -> None:
        stranger = self._census.person(date.fromisoformat(person["date_of_birth"]), person["gender"])
        stranger["first_name"] = person["first_name"]
        if behavior.has_namesakes:
            self._add_stranger(stranger | {"last_name": person["last_name"]}, has_full_record=True)
        elif self._chance.random() < _SIMILAR_STRANGER_SHARE:
            self._add_stranger(stranger)

    def _add_stranger(self, person: Form, *, has_full_record: bool = False) -> None:
        """Add somebody with one early fill. It is for three days, so that it needs no review."""
        story = self._add_story(person)
        if has_full_record:
            story.forms[0] = person
        story.fill(TRAMADOL, 3, 3, FIRST_DAY)

    def _add_story(self, person: Form) -> Story:
        story = Story(len(self.stories), person, self._census, self._packages)
        self.stories.append(story)
        return story

    def _plan_search_days(self, searches: Searches, prescriptions: Sequence[Prescription]) -> list[int]:
        written_days = [prescription.written_day for prescription in prescriptions]
        if searches is Searches.NEVER:
            return []
        if searches is Searches.WHEN_REVIEW_IS_DUE:
            return list(range(written_days[0], written_days[-1] + 1, REVIEW_INTERVAL_DAYS))
        if searches is Searches.WHEN_REMINDED:
            return _plan_reminded_searches(written_days[0])
        if searches is Searches.AT_THE_WRONG_TIME:
            return [day + self._chance.choice((-2, 1)) for day in written_days]
        return [day - self._chance.choice((0, 0, 0, 1)) for day in written_days]

    def _add_search(
        self, practice: Practice, treatment: Treatment, day: int, chart: Form, spellings: Sequence[Form]
    ) -> None:
        searches = practice.behavior.searches
        user = treatment.prescriber.account_id
        supervisor = ""
        if searches is Searches.THROUGH_DELEGATE:
            supervisor = user
            user = f"{supervisor}-delegate"
        elif searches is Searches.ONLY_A_COLLEAGUE:
            user = next(colleague.account_id for colleague in practice.prescribers if colleague.account_id != user)
        is_for_other_person = searches in (Searches.FOR_SOMEBODY_ELSE, Searches.FOR_THE_TWIN)
        wanted = [chart] if is_for_other_person else spellings
        step = self.script.add(
            day,
            OFFICE_HOUR,
            "search",
            user=user,
            supervisor=supervisor,
            typed=[chart["first_name"], chart["last_name"], chart["date_of_birth"]],
            recognized=[
                [form["first_name"], form["last_name"], form["date_of_birth"], form["city"]] for form in wanted
            ],
            opens=searches not in (Searches.WITHOUT_OPENING_THE_REPORT, Searches.WITHOUT_OPENING_ANOTHER_SPELLING),
        )
        if not is_for_other_person and searches is not Searches.ONLY_A_COLLEAGUE:
            treatment.searches.append(step)
