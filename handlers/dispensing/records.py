"""Store dispensation records that are sent one per message, and reply to their senders (rules 45 to 50).

A record's status is new, revise or void. The verdict in the reply says what happened to an accepted record.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import date
from functools import cache
from itertools import groupby

from pydantic import JsonValue

from handlers.context import HandlerContext
from handlers.dispensing._comparison import SentRecord as ComparedRecord
from handlers.dispensing._comparison import compare_with_stored
from handlers.dispensing.coverage import ReportedDays
from handlers.dispensing.failed_files import Arrival, close_replaced_files
from handlers.dispensing.gaps import DispenserSubmission, record_coverage
from handlers.dispensing.json_records import (
    RecordChecks,
    dispensed_on,
    dispenser_findings,
    get_dispenser_numbers,
    get_registrant,
    normalize_record,
)
from handlers.dispensing.parsing import Detail, build_check_rules
from handlers.dispensing.register_checks import (
    OTHER_OWNER,
    OUTDATED,
    REPORTED_TWICE,
    UNKNOWN_VOIDED,
    PharmacyRegistration,
    RegisterChecks,
    get_unknown_revision_finding,
    load_register_checks,
    stores_unknown_revisions,
)
from handlers.dispensing.revised_quantities import find_revised_quantities
from handlers.dispensing.submissions import defer_until_registered
from handlers.dispensing.treatment_programs import protect_records
from handlers.outcomes import Done, Outcome, Refuse
from handlers.registry import handles
from messages.asap.severities import CheckRules
from messages.asap.validation_errors import ErrorCollector, Fault, Finding, Subject, pharmacy_label
from messages.dispensation import DispensationRecordSubmitted
from messages.errors import FieldFault
from messages.files.text import decode_file
from messages.record_layout import translate_to_json_names
from store.contract import format_db_timestamp
from store.dispensing import dispensations, other_numbers, registrants, submissions, unauthorized_submissions
from store.dispensing.dispensations import Content, Counts, copy_with_flags
from store.dispensing.dispensers import Dispenser, Report
from store.dispensing.former_numbers import SentRecord, locate_records, may_be_stored_elsewhere
from store.dispensing.registrants import Registrant
from store.dispensing.unauthorized_submissions import UnauthorizedSubmission
from store.messaging import receipts

RecordContext = HandlerContext[DispensationRecordSubmitted]


# With ``bulk``, the handler gets all messages of a transaction, and returns their outcomes in the same order.
@handles(DispensationRecordSubmitted, bulk=True)
async def record_submitted_all(contexts: Sequence[RecordContext]) -> list[Outcome]:
    """Store, revise or void each record, or refuse it with the id of its check (rules 45 to 49)."""
    tx = contexts[0].tx
    records = [normalize_record(context.message) for context in contexts]
    batch = await _Batch.open(contexts[0], records)
    valid, outcomes = batch.check_all(contexts, records)
    await unauthorized_submissions.put_all(tx, batch.unauthorized)

    outcomes |= await _relocate(valid)
    valid = [record for record in valid if record.context.seq not in outcomes]

    # Imported copies of these records may be stored under another number of the same pharmacy.
    contents_by_message = [([record.content], record.context.seq) for record in valid]
    await other_numbers.move_imported_twins(tx, contents_by_message, now=contexts[0].now)
    outcomes |= await _store_records(valid)

    accepted = [record for record in valid if isinstance(outcomes[record.context.seq], Done)]
    await protect_records(tx, ((record.source, [record.content]) for record in accepted if record.source))
    await batch.update_dispensers(accepted, {seq: _get_verdict(outcome) for seq, outcome in outcomes.items()})
    return [outcomes[context.seq] for context in contexts]


@dataclass(slots=True)
class CheckedRecord:
    """A record that passed all checks, with its warnings."""

    context: RecordContext
    content: Content
    warnings: Sequence[Fault]
    rules: CheckRules
    report: Report | None = None
    """Unused. It keeps the released constructor working."""
    dispenser: Dispenser | None = None
    """The registered dispenser, if the program keeps a register."""
    made_on: date | None = None
    """The day on which the message was sent."""
    dispensed_on: str = ""
    """The day sold, else filled."""
    source: PharmacyRegistration | None = None
    difference: Finding | None = None
    """Why the record was not in effect as it was sent, right after it was stored."""

    @property
    def registrant(self) -> tuple[Registrant, str, int]:
        """Return how to reach the dispenser, with the time and the message that say so."""
        return get_registrant(self.context.message.dispenser), self.content.said_at, self.context.seq

    def outcome(self, verdict: str, *, is_outdated: bool = False) -> Outcome:
        """Return the outcome. If a revised or voided record is unknown, check R29 decides."""
        findings: list[Finding] = []
        if is_outdated:  # A newer message has already changed the record (check R33).
            findings = [OUTDATED]
            verdict = "duplicate"
        elif verdict == "void_not_found":
            findings = [UNKNOWN_VOIDED]
        elif verdict in ("stored", "kept_out") and self.context.message.status == "revise":
            findings = [get_unknown_revision_finding(self.content)]
        if not (findings or self.warnings):
            return _without_warnings(verdict)
        faults = _build_faults(self.rules, findings, self.context.message)
        if faults and faults[0].severity == "error":
            return _build_refusal(faults)
        result: dict[str, JsonValue] = {"verdict": verdict}
        if warnings := [*self.warnings, *faults]:
            result["warnings"] = [_format_warning(fault) for fault in warnings]
        return Done(result)

    def add_warning(self, outcome: Outcome, finding: Finding) -> Outcome:
        """Return the record's outcome with one more warning, unless the record was rejected."""
        if not isinstance(outcome, Done):
            return outcome
        result = dict(outcome.result or {})
        earlier = result.get("warnings")
        added = [_format_warning(fault) for fault in _build_faults(self.rules, [finding], self.context.message)]
        result["warnings"] = [*earlier, *added] if isinstance(earlier, list) else added
        return Done(result)


@cache
def _without_warnings(verdict: str) -> Done:
    return Done({"verdict": verdict})


class _Batch:
    """Check the records of one transaction."""

    def __init__(self, rules: CheckRules, checks: RecordChecks, register_checks: RegisterChecks) -> None:
        self._rules = rules
        self._checks = checks
        self._register_checks = register_checks
        self._as_text = cache(format_db_timestamp)
        self.unauthorized: list[UnauthorizedSubmission] = []

    @classmethod
    async def open(cls, first: RecordContext, records: Sequence[DispensationRecordSubmitted]) -> _Batch:
        """Load the register and the drug table once for all records."""
        rules = build_check_rules(first.policy, first.received_on)
        checks = RecordChecks(rules)
        numbers = {number for record in records for number in get_dispenser_numbers(record.dispenser) if number}
        products = {product for record in records for product in checks.products(record)}
        register_checks = await load_register_checks(
            first.tx, numbers, products, today=first.received_on, programme=first.programme
        )
        return cls(rules, checks, register_checks)

    def check_all(
        self, contexts: Sequence[RecordContext], records: Sequence[DispensationRecordSubmitted]
    ) -> tuple[list[CheckedRecord], dict[int, Outcome]]:
        """Return the records that pass all checks, and the outcomes of the others by sequence number."""
        valid: list[CheckedRecord] = []
        rejections: dict[int, Outcome] = {}
        for context, record in zip(contexts, records, strict=True):
            checked = self.check_record(context, record)
            if isinstance(checked, CheckedRecord):
                valid.append(checked)
            else:
                rejections[context.seq] = checked
        return valid, rejections

    def check_record(self, context: RecordContext, record: DispensationRecordSubmitted) -> CheckedRecord | Outcome:
        """Run all checks on a message's normalized record. Return the checked record, or the outcome that rejects it.

        This runs for every message, so it is one function that allocates little for a record without findings.
        """
        dispenser = record.dispenser
        declared_type = "" if dispenser.details is None else dispenser.details.type or ""
        # ``source`` looks up the pharmacy in the register of dispensers, and checks that the sender may report for it. In
        # the result, ``known`` is the registered dispenser or None, and ``finding`` is the check that failed, if any.
        registration = self._register_checks.source(
            get_dispenser_numbers(dispenser), declared_type, context.envelope.sender
        )
        if registration.is_unknown and context.policy.unknown_dispenser_holds:
            # By this setting, the message waits until its dispenser is registered.
            return defer_until_registered(*get_dispenser_numbers(dispenser))

        # A record never counts as created after it was received (rule 49).
        created_at = min(context.envelope.sent_at or context.received_at, context.received_at)
        content = self._checks.content(record, _original(context), said_at=self._as_text(created_at))
        # Normalizing returns the same object if it changes nothing, and then the texts need not be checked again.
        findings = self._checks.findings(record, content, is_as_sent=record is context.message)
        if pharmacy_findings := dispenser_findings(dispenser):
            findings = (*pharmacy_findings, *findings)

        flags = ""  # The flags that are stored with the record: late, exempt or not reportable.
        day = dispensed_on(record)
        if record.status != "void":
            # The checks of deadlines and exemptions need these values, which are not stored.
            detail = Detail(day, record.patient.location or "", record.treatment_type or "", record.dosage_units or "")
            is_new = record.status == "new"
            flags, register_findings = self._register_checks.record(content, detail, registration, is_new=is_new)
            if register_findings:
                findings = (*findings, *register_findings)
        if registration.finding is not None:
            findings = (*findings, registration.finding)

        faults = _build_faults(self._rules, findings, record)
        if errors := [fault for fault in faults if fault.severity == "error"]:
            self._note_if_unauthorized(context, registration)
            return _build_refusal(errors)
        if faults or flags:
            content = copy_with_flags(content, flags, " ".join(fault.check for fault in faults))
        made_on = context.policy.local_date(created_at)
        return CheckedRecord(
            context,
            content,
            faults,
            self._rules,
            dispenser=registration.known,
            made_on=made_on,
            dispensed_on=day,
            source=registration,
        )

    def _note_if_unauthorized(self, context: RecordContext, source: PharmacyRegistration) -> None:
        if source.known and source.is_foreign and self._rules.severity("R21.submitter") == "error":
            rejection = UnauthorizedSubmission(source.known.dispenser, context.envelope.sender, context.today)
            self.unauthorized.append(rejection)

    async def update_dispensers(self, accepted: Sequence[CheckedRecord], verdicts: Mapping[int, JsonValue]) -> None:
        """Update the days, contact details and open errors of these records' dispensers (rules 42, 47)."""
        if not accepted:
            return
        tx = accepted[0].context.tx
        latest_by_dispenser = {record.content.dispenser: record for record in accepted}
        await registrants.update_registrants(tx, [record.registrant for record in latest_by_dispenser.values()])
        await _close_corrected_errors(accepted)
        await record_coverage(_list_reported_days(accepted, verdicts))


async def _relocate(records: Sequence[CheckedRecord]) -> dict[int, Outcome]:
    """Give each record the number by which it must be stored (rule 48). Return the refusals of other dispensers' records."""
    affected = [
        (record, SentRecord(record.content, record.context.message.status, record.dispenser))
        for record in records
        if record.dispenser is not None and may_be_stored_elsewhere(record.dispenser, record.content.dispenser)
    ]
    if not affected:
        return {}
    refusals: dict[int, Outcome] = {}
    located = await locate_records(records[0].context.tx, [sent for _, sent in affected])
    for (record, _), content in zip(affected, located, strict=True):
        if content is None:
            faults = _build_faults(record.rules, [OTHER_OWNER], record.context.message)
            refusals[record.context.seq] = _build_refusal(faults)
        else:
            record.content = content
    return refusals


def _get_verdict(outcome: Outcome) -> JsonValue:
    return (outcome.result or {}).get("verdict") if isinstance(outcome, Done) else None


def _list_reported_days(
    records: Sequence[CheckedRecord], verdicts: Mapping[int, JsonValue]
) -> list[DispenserSubmission]:
    """Return what the records say about their dispensers' days. Those that a dispenser sent on one day count together."""
    groups: dict[tuple[str, date], list[CheckedRecord]] = defaultdict(list)
    for record in records:
        if record.dispenser is not None and record.made_on is not None:
            groups[record.dispenser.dispenser, record.made_on].append(record)
    parts = []
    for (_, made_on), group in groups.items():
        latest = group[-1]
        assert latest.dispenser is not None
        parts.append(DispenserSubmission(latest.context, latest.dispenser, _summarize_days(group, verdicts, made_on)))
    return parts


def _summarize_days(records: Sequence[CheckedRecord], verdicts: Mapping[int, JsonValue], made_on: date) -> ReportedDays:
    """Return the days that one dispenser's records report, and how many fills they add to each day or take from it."""
    fills = [record for record in records if record.context.message.status != "void"]
    new_fills = [record for record in fills if verdicts[record.context.seq] == "stored"]
    voids = [record for record in records if verdicts[record.context.seq] == "voided"]
    filled_days = frozenset(_count_by_day_filled(fills))
    sold_days = frozenset(_count_by_day_sold(fills))
    return ReportedDays(
        made_on,
        filled_days | sold_days,
        is_routine=bool(new_fills),
        new_fills=_count_by_day_filled(new_fills),
        new_sales=_count_by_day_sold(new_fills),
        only_filled_on=filled_days - sold_days,
        voided_fills=_count_by_day_filled(voids),
    )


def _count_by_day_filled(records: Sequence[CheckedRecord]) -> Counter[date]:
    return Counter(date.fromisoformat(record.content.filled_on) for record in records)


def _count_by_day_sold(records: Sequence[CheckedRecord]) -> Counter[date]:
    return Counter(date.fromisoformat(record.dispensed_on) for record in records)


async def _close_corrected_errors(records: Sequence[CheckedRecord]) -> None:
    """Close the open errors that these records correct, including those of failed files."""
    context = records[0].context
    dispensers_by_number = {record.content.dispenser: record.dispenser for record in records}
    all_numbers = {
        number: dispenser.numbers if dispenser else (number,) for number, dispenser in dispensers_by_number.items()
    }
    senders = {record.context.envelope.sender for record in records}
    numbers = set(all_numbers).union(*all_numbers.values())
    problems = await submissions.load_open_problems(context.tx, numbers, senders)
    if "records" in problems:
        keys = [
            (record.context.envelope.sender, *submissions.correction_key(record.content), record.content.said_at)
            for record in records
        ]
        await submissions.close_corrected(context.tx, keys, now=context.now, seq=context.seq)
    if "failed_file" in problems:
        arrivals: dict[tuple[str, str], Arrival] = {}
        for record in records:
            sender = record.context.envelope.sender
            number = record.content.dispenser
            arrival = arrivals.setdefault((sender, number), Arrival(sender, all_numbers[number]))
            arrival.add(record.content, record.context.message.status)
        await close_replaced_files(context, list(arrivals.values()))


def _build_faults(
    rules: CheckRules, findings: Sequence[Finding], record: DispensationRecordSubmitted
) -> Sequence[Fault]:
    """Turn a record's findings into errors and warnings that use the JSON field names. Most records have none."""
    if not findings:
        return ()
    dea, npi, ncpdp = get_dispenser_numbers(record.dispenser)
    ledger = ErrorCollector(rules)
    pharmacy = pharmacy_label(dea, ncpdp, npi)
    subject: Subject = "void" if record.status == "void" else "record"
    # ``note`` applies the program's severities, and returns None for a check that is turned off. A JSON message has no line
    # number.
    noted = [ledger.note(finding, line=0, pharmacy=pharmacy, of=subject) for finding in findings]
    return [translate_to_json_names(fault) for fault in noted if fault is not None]


def _build_refusal(errors: Sequence[Fault]) -> Refuse:
    """Refuse a record for the first of its errors, and list them all."""
    first = errors[0]
    faults = (
        FieldFault(field=error.field or "", code=error.check, text=f"{error.message} ({error.for_vendor})")
        for error in errors
    )
    return Refuse(first.check, first.message, field=first.field, faults=tuple(faults))


def _format_warning(fault: Fault) -> JsonValue:
    return {"check": fault.check, "field": fault.field, "text": fault.message, "for_vendor": fault.for_vendor}


def _original(context: RecordContext) -> str:
    """Return the record as it was sent (rule 50). A compressed message is returned as JSON text."""
    if context.envelope.content_encoding:
        return context.message.model_dump_json(exclude_none=True)
    return decode_file(context.envelope.body).lstrip()


async def _store_records(records: Sequence[CheckedRecord]) -> dict[int, Outcome]:
    """Store, revise or void the records. Return their outcomes by sequence number, with any warnings of duplicates."""
    outcomes: dict[int, Outcome] = {}
    # Consecutive new records are inserted together. All others are stored one by one, in their order.
    for status, group in groupby(records, key=lambda record: record.context.message.status):
        run = list(group)
        if status == "new" and await _insert_new_records(run):
            outcomes |= {record.context.seq: record.outcome("stored") for record in run}
            continue
        for record in run:
            outcomes[record.context.seq] = await _store_record(record)
    duplicates = await _find_duplicates(records)
    for record, finding in (*duplicates, *_list_differences(records, duplicates)):
        outcomes[record.context.seq] = record.add_warning(outcomes[record.context.seq], finding)
    return outcomes


def _list_differences(
    records: Sequence[CheckedRecord], duplicates: Sequence[tuple[CheckedRecord, Finding]]
) -> list[tuple[CheckedRecord, Finding]]:
    """Return the records that are not in effect as they were sent. A record gets only one warning R32."""
    doubled_seqs = {record.context.seq for record, _ in duplicates}
    return [
        (record, record.difference)
        for record in records
        if record.difference and not (record.context.seq in doubled_seqs and record.difference.check.startswith("R32"))
    ]


async def _insert_new_records(run: Sequence[CheckedRecord]) -> bool:
    """Insert a run at once. Return False if some records were known, so that each must be stored by itself."""
    rows = [(*record.content, record.context.seq) for record in run]
    return await run[0].context.tx.insert_all("dispensations.insert", rows) == len(rows)


async def _find_duplicates(records: Sequence[CheckedRecord]) -> list[tuple[CheckedRecord, Finding]]:
    """Return the new and revised records that are active beside another record of their fill (check R32)."""
    if not records:
        return []
    tx = records[0].context.tx
    new = {record.context.seq: record for record in records if record.context.message.status == "new"}
    repeating = [new[seq] for seq in (await dispensations.find_possible_repeats(tx, new)).values()]
    revisions = [record for record in records if record.context.message.status == "revise"]
    findings = await find_revised_quantities(tx, {record.content.identity for record in (*repeating, *revisions)})
    duplicates = [(record, findings.get(record.content.identity, REPORTED_TWICE)) for record in repeating]
    for record in revisions:
        finding = findings.get(record.content.identity)
        if finding is not None:
            duplicates.append((record, finding))
    return duplicates


async def _store_record(record: CheckedRecord) -> Outcome:
    """Store, revise or void one record, and return its outcome."""
    context = record.context
    content = record.content
    counts = Counts()  # The store adds the result to these counts.
    is_outdated = False  # Whether a newer message has already changed the record.
    # This keeps the sender's timestamp if it is later than the time of receipt, because our own clock may be the wrong one.
    await receipts.store_header_time(context.tx, context.seq, context.envelope.sent_at, received_at=context.received_at)
    match context.message.status:
        case "new":
            if await dispensations.is_from_message(context.tx, content, context.seq):
                return record.outcome("stored")  # The bulk insert of its run has stored it.
            if not await dispensations.store_new_records(
                context.tx, [content], now=context.now, seq=context.seq, counts=counts
            ):
                return record.outcome(_choose_verdict(counts))
        case "revise":
            is_outdated = await dispensations.revise(
                context.tx,
                content,
                now=context.now,
                seq=context.seq,
                counts=counts,
                # This says whether a revision that matches no record is stored as a new one.
                stores_unknown=stores_unknown_revisions(record.rules),
            )
        case "void":
            is_outdated = await dispensations.void(context.tx, content, now=context.now, seq=context.seq, counts=counts)
    sent = [ComparedRecord(content, context.message.status)]
    differences = await compare_with_stored(context.tx, sent, outdated=sent if is_outdated else ())
    record.difference = next(iter(differences.values()), None)
    return record.outcome("duplicate" if is_outdated else _choose_verdict(counts))


def _choose_verdict(counts: Counts) -> str:
    """Return the verdict for the counts of a single record.

    It is ``kept_out`` if nothing was counted, as for the revision of an unknown record that the program does not store.
    """
    if counts.stored:
        return "stored"
    if counts.duplicates:
        return "duplicate"
    if counts.revised:
        return "revised"
    if counts.voided:
        return "voided"
    if counts.voids_not_found:
        return "void_not_found"
    return "kept_out"
