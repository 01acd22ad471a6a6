"""What users did and were told. The diary knows who everybody really is, but none of the product's algorithms."""

from copy import copy
from dataclasses import dataclass, field
from datetime import date, datetime, timedelta
from typing import Any, Literal, NamedTuple

from messages.history_report import Fill, HistoryAnswer, HistoryReport
from tests.promises.cast import PHARMACIES, PRESCRIBERS, RESIDENT, Name, dea_of, misspell, write_entry

DAY = timedelta(days=1)


@dataclass(frozen=True, slots=True)
class Form:
    """A fill, and how its pharmacy reports it. The defaults are the usual case, toward which a story shrinks."""

    patient: str = "Katherine"
    prescriber: str = "Ada"
    pharmacy: str = "Elm"
    drug: str = "oxycodone 10"
    days: int = 30
    """The days' supply. With 0, the pharmacy omits it."""
    units_a_day: int = 2
    days_ago: int = 0
    written_days_earlier: int = 0
    sold_days_later: int | None = None
    refill_of: int | None = None
    is_partial: bool = False
    spelling: str = ""
    sex: Literal["right", "wrong", "U", "omitted"] = "right"
    middle_name: Literal["omitted", "initial", "full"] = "omitted"
    has_moved: bool = False
    has_id_and_phone: bool = False
    is_inpatient: bool = False
    prescriber_number: Literal["both", "DEA", "NPI", "hospital", "last DEA"] = "both"
    prescriber_name: Literal["current", "typo", "former"] = "current"
    pharmacy_number: Literal["all", "NPI", "first DEA"] = "all"
    is_invalid: bool = False


class Key(NamedTuple):
    """What distinguishes the records of a story."""

    prescription_number: str
    filled_on: date
    fill_number: int
    quantity: str
    partial_fill: int

    @classmethod
    def of(cls, fill: Fill) -> Key:
        return cls(*(getattr(fill, name) for name in cls._fields))


class Rejection(NamedTuple):
    """A rejected correction, and the fields to which it gave another value."""

    key: Key
    changed_fields: frozenset[str]
    is_revision: bool


@dataclass(frozen=True, slots=True)
class Record:
    """One version of a dispensation record. ``values`` are its ASAP fields."""

    no: int
    form: Form
    name: Name
    key: Key
    written_on: date
    values: dict[str, str]
    state: Literal["rejected", "active", "voided", "unknown"] = "rejected"
    """It is unknown after the void of a file whose record was corrected later."""
    earlier_versions: tuple[Record, ...] = ()
    was_void_sent: bool = False
    rejections: tuple[Rejection, ...] = ()
    """The corrections that were rejected, and have not been corrected in turn."""
    file_voided_on: date | None = None

    @property
    def versions(self) -> tuple[Record, ...]:
        return self, *self.earlier_versions

    @property
    def is_corrected(self) -> bool:
        return bool(self.earlier_versions)

    @property
    def sex(self) -> str:
        return self.values["PAT19"] or "U"


class File(NamedTuple):
    """The file that first reported a record."""

    transaction: str
    created_at: datetime
    record: Record


class Search(NamedTuple):
    """A search for the true ``patient``, by the ``clinician`` or by a delegate. ``shown`` are the records in its report."""

    day: date
    patient: str
    clinician: str
    account_id: str
    name: Name
    answer: HistoryAnswer
    shown: tuple[Record, ...]
    unopened: tuple[Record, ...] = ()
    """The records of the candidates and similar persons whom the reply offered, but who are not in its report."""

    def has_shown(self, record: Record) -> bool:
        return any(shown.no == record.no for shown in self.shown)


class Account(NamedTuple):
    """A prescriber's newest account. The main DEA number comes first, and a resident has none."""

    account_id: str
    last_name: str
    dea_numbers: tuple[str, ...]
    hospital: str = dea_of("hospital")
    is_active: bool = True


class Excuse(NamedTuple):
    """Days on which a pharmacy need not report. ``kind`` is an exemption, ``closed`` or ``wednesdays``."""

    kind: str
    first_day: date
    last_day: date = date.max

    def covers(self, day: date) -> bool:
        return self.first_day <= day <= self.last_day and (self.kind != "wednesdays" or day.isoweekday() == 3)


class Pharmacy(NamedTuple):
    entry: dict[str, Any]
    """The fields of its entry in the registry."""
    zero_days: frozenset[date] = frozenset()
    excuses: tuple[Excuse, ...] = ()


def _list_first_accounts() -> dict[str, Account]:
    return {
        name: Account(name, last_name, () if name == RESIDENT else (dea_of(name),))
        for name, last_name in PRESCRIBERS.items()
    }


def _list_first_pharmacies() -> dict[str, Pharmacy]:
    return {name: Pharmacy(write_entry(name) | {"ncpdp": ncpdp}) for name, ncpdp in PHARMACIES.items()}


@dataclass
class Diary:
    """Entries are replaced and never changed, so a copy is cheap."""

    records: dict[int, Record] = field(default_factory=dict)
    files: dict[int, File] = field(default_factory=dict)
    searches: list[Search] = field(default_factory=list)
    accounts: dict[str, Account] = field(default_factory=_list_first_accounts)
    pharmacies: dict[str, Pharmacy] = field(default_factory=_list_first_pharmacies)
    merges: dict[int, set[tuple[Name, str]]] = field(default_factory=dict)
    """The names and sexes that an administrator has merged, by the number of the merge."""
    has_patient_decision: bool = False
    has_separation: bool = False
    """Whether an administrator has decided a possible patient match or mix-up."""

    def copy(self) -> Diary:
        return Diary(**{name: copy(part) for name, part in vars(self).items()})

    @property
    def active_records(self) -> list[Record]:
        return [record for record in self.records.values() if record.state == "active"]

    @property
    def versions(self) -> list[Record]:
        return [version for record in self.records.values() for version in record.versions]

    @property
    def active_accounts(self) -> dict[str, Account]:
        return {name: account for name, account in self.accounts.items() if account.is_active}

    def find_record(self, fill: Fill) -> Record:
        """Return the latest version of the record that a report shows as this fill."""
        records = [*self.active_records, *self.records.values()]
        return next(record for record in records if any(one.key == Key.of(fill) for one in record.versions))

    def list_records(self, report: HistoryReport | None) -> list[Record]:
        return [self.find_record(fill) for fill in report.fills] if report else []

    def list_searches(self, clinician: str) -> list[Search]:
        return [search for search in self.searches if search.clinician == clinician]

    def is_attributed(self, record: Record) -> bool:
        """Return whether a record has the DEA number of an active account, or its NPI and a similar name (rule 21)."""
        account = self.accounts[record.form.prescriber]
        registered_name = PRESCRIBERS[record.form.prescriber].upper()  # A user can change the profile's name alone.
        similar_names = registered_name, misspell(registered_name)
        has_npi_and_name = bool(record.values["PRE01"]) and record.values["PRE05"] in similar_names
        return account.is_active and (record.values["PRE02"] in account.dea_numbers or has_npi_and_name)
