"""Rows of one extract that share a record key never replace each other silently."""

from pathlib import Path

import pytest

from messages.errors import BrokerAway
from messages.import_ import BatchRange, ImportFills
from tests.helpers.fill_imports import FIRST, LAST, many, row
from tests.helpers.records import BENZODIAZEPINE, OPIOID
from tests.helpers.vendor import rows_in, spreadsheet

pytestmark = pytest.mark.long

OTHER_DRUG = {"product_id": BENZODIAZEPINE}
OTHER_PATIENT = {"patient.last_name": "Cedar"}


def refused_lines(operator):
    lines = []
    for file in operator.told["refused_files"]:
        lines += [int(refused["refused_line"]) for refused in rows_in(Path(file))]
    assert len(lines) == operator.told["refused"]
    return lines


def key_faults(operator):
    """Return whether each fault of the prescription number is a refusal, and its first line."""
    faults = operator.told["profile"]["faults"]
    return [(fault["is_refused"], fault["first_line"]) for fault in faults if fault["column"] == "prescription_number"]


async def stored_fill(operator, columns="product_id, patient_last_name"):
    (fill,) = await operator.rows(f"SELECT {columns} FROM dispensations WHERE prescription_number = 'A'")
    return fill


@pytest.mark.parametrize("difference", [OTHER_DRUG, OTHER_PATIENT, {"patient.date_of_birth": "1981-02-14"}])
async def test_a_second_row_for_another_drug_or_patient_is_refused(operator, difference):
    exit_code, _, _ = await operator.imports([row("A"), row("B"), row("A", **difference), row("A")])
    assert (exit_code, operator.told["stored"], operator.told["repeated"]) == (1, 2, 1)
    assert refused_lines(operator) == [4]
    assert key_faults(operator) == [(True, 4)]
    assert operator.told["profile"]["fills"]["patients"]["number"] == 1
    assert await stored_fill(operator) == (OPIOID, "Alder")


async def test_a_conflict_is_found_across_batches_and_again_in_a_second_run(operator):
    table = [row("A"), *many(70), row("A", **OTHER_DRUG), row("M030", **OTHER_PATIENT)]
    for stored in (71, 0):
        await operator.imports(table, extracted_at=FIRST)
        assert (operator.told["stored"], refused_lines(operator)) == (stored, [73, 74])
    assert await operator.rows("SELECT count(*) FROM inbox WHERE kind = 'import.fills'") == [(4,)]
    assert await stored_fill(operator) == (OPIOID, "Alder")


async def test_a_resumed_import_finds_a_conflict_with_the_first_run(operator, monkeypatch):
    table = [row("A"), *many(30), row("A", **OTHER_PATIENT)]
    publish = operator.publisher.publish_body

    async def fail_at_second_batch(kind, *args, **kwargs):
        if kind == "import.fills" and kind in operator.publisher.kinds:
            raise BrokerAway("RabbitMQ does not answer.")
        await publish(kind, *args, **kwargs)

    with monkeypatch.context() as patch:
        patch.setattr(operator.publisher, "publish_body", fail_at_second_batch)
        with pytest.raises(BrokerAway):
            await operator.imports(table, extracted_at=FIRST)
    await operator.imports(table, extracted_at=FIRST)
    assert refused_lines(operator) == [33]
    assert await stored_fill(operator) == (OPIOID, "Alder")


@pytest.mark.parametrize("rows_between", [0, 30])
async def test_a_conflict_is_found_if_an_older_extract_had_the_first_row(operator, rows_between):
    await operator.imports([row("A")], extracted_at=FIRST)
    await operator.imports([row("A"), *many(rows_between), row("A", **OTHER_DRUG)], extracted_at=LAST)
    assert refused_lines(operator) == [rows_between + 3]
    assert await stored_fill(operator) == (OPIOID, "Alder")


async def test_the_file_of_refused_rows_replaces_the_fill_only_as_a_revision(operator):
    await operator.imports([row("A"), row("A", **OTHER_DRUG)], extracted_at=FIRST)
    refused_file = Path(operator.told["refused_files"][0])
    await operator.imports(refused_file, extracted_at=FIRST)
    assert refused_lines(operator) == [2]

    (refused_row,) = rows_in(refused_file)
    spreadsheet(refused_file, [refused_row | {"status": "revise"}])
    await operator.imports(refused_file, extracted_at=FIRST)
    assert await stored_fill(operator) == (BENZODIAZEPINE, "Alder")


async def test_the_workers_still_take_batches_without_a_time_as_the_journal_has_them(operator):
    batch = ImportFills.model_validate_json(ImportFills.sample).model_copy(update={"extracted_at": None})
    first = (await operator.sends(batch)).result
    other_patient = {
        "rows": (batch.rows[0].replace("Example*Pat", "Cedar*Lee"),),
        "earlier_batches": (BatchRange(first_seq=first["seq"], last_seq=first["seq"]),),
    }
    second = (await operator.sends(batch.model_copy(update=other_patient))).result
    assert (first["stored"], len(second["refused"])) == (1, 1)


async def test_a_row_with_other_details_replaces_the_earlier_one_with_a_warning(operator):
    corrected = row("A", days_supply="10", **{"patient.last_name": "ALDER"})
    exit_code, _, _ = await operator.imports([row("A"), corrected])
    assert (exit_code, key_faults(operator)) == (0, [(False, 3)])
    assert await stored_fill(operator, "days_supply") == (10,)


async def test_a_later_extract_corrects_a_fill_even_if_it_begins_with_the_same_batch(operator):
    await operator.imports([*many(25), row("A")], extracted_at=FIRST)
    exit_code, _, _ = await operator.imports([*many(25), row("A", **OTHER_PATIENT)], extracted_at=LAST)
    assert (exit_code, key_faults(operator)) == (0, [])
    assert await stored_fill(operator) == (OPIOID, "Cedar")


@pytest.mark.parametrize("statuses", [("new", "revise"), ("new", "void", "new")])
async def test_an_extract_may_correct_its_own_fill_also_when_it_is_imported_again(operator, statuses):
    table = [row("A", status=status) for status in statuses[:-1]]
    table.append(row("A", status=statuses[-1], **OTHER_DRUG))
    for last_row in (row("B", status="new"), row("C", status="new")):
        exit_code, _, _ = await operator.imports([*table, last_row], extracted_at=FIRST)
        assert (exit_code, key_faults(operator)) == (0, [])
        assert await stored_fill(operator, "state, product_id") == ("active", BENZODIAZEPINE)
