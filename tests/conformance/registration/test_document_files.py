"""The files of registration documents are stored in encrypted parts (rule 62)."""

import random
from dataclasses import replace
from functools import partial
from hashlib import sha256

import pytest
from pydantic import ValidationError

from handlers.registration.document_files import load_file
from messages.answer_sealing import make_key, open_sealed, public_part
from messages.codec import Limits, decode, encode
from messages.envelope import Envelope
from messages.list import ListDocumentRequested
from messages.registration import PART_BYTES, FilePart, RegistrationFilesChecked, RegistrationFileUploaded
from store.recovery import changes
from tests.helpers.databases import change
from tests.unit.handlers.bench import HandlerBench, document_received, example_programme

FIRST, LAST = random.Random(1).randbytes(PART_BYTES), b"the end of the scan"
HASH = sha256(FIRST + LAST).hexdigest()


@pytest.fixture
def bench(store):
    return HandlerBench(store, example_programme())


def part(number, content):
    return RegistrationFileUploaded(sha256=HASH, part=number, content=content, is_last=number == 1)


async def upload(bench, first=FIRST):
    await bench.send(part(0, first))
    return (await bench.send(part(1, LAST))).code


async def is_stored(bench):
    return not (await bench.send(RegistrationFilesChecked(hashes=(HASH,)))).result["missing"]


async def read_file(bench):
    return await bench.store.read(partial(load_file, sha256=HASH, keys=bench.programme.report_keys))


async def request_part(bench, registration_id, number):
    key = make_key()
    ids = {"registration_id": registration_id, "document_id": "photo_id"}
    outcome = await bench.send(ListDocumentRequested(part=number, answer_key=public_part(key), **ids))
    return outcome.code or FilePart.model_validate_json(open_sealed(outcome.result["sealed"], key)).content


async def test_a_file_is_complete_only_with_its_hash_and_then_never_changes(bench):
    assert (await bench.send(part(1, LAST))).code == "file_incomplete"
    assert await upload(bench, first=bytes(PART_BYTES)) == "file_incomplete"
    assert not await is_stored(bench)
    assert not await upload(bench)
    await bench.send(part(0, bytes(PART_BYTES)))
    assert (await is_stored(bench), await read_file(bench)) == (True, FIRST + LAST)
    rows = await bench.store.read(lambda tx: tx.rows("first_page.document_parts", limit=5))
    assert [LAST in row["content"] or FIRST[:20] in row["content"] for row in rows] == [False, False]


async def test_only_a_complete_file_of_the_registration_is_returned(bench):
    for registration_id in ("REG-1", "REG-2"):
        await bench.register(registration_id, email=f"{registration_id}@example.org")
    await bench.send(document_received("REG-1", "photo_id").model_copy(update={"sha256": HASH}))
    await bench.send(part(0, FIRST))
    assert await request_part(bench, "REG-1", 0) == "file_unavailable"
    await bench.send(part(1, LAST))
    assert [await request_part(bench, "REG-1", number) for number in range(3)] == [FIRST, LAST, "file_unavailable"]
    assert await request_part(bench, "REG-2", 0) == "document_unknown"


async def test_a_file_outlasts_a_rotation_and_can_be_uploaded_again_if_its_key_is_lost(bench):
    await upload(bench)
    new_key = {"r2": b"2" * 32}
    bench.programme = replace(bench.programme, report_keys=new_key | bench.programme.report_keys)
    assert await read_file(bench) == FIRST + LAST
    bench.programme = replace(bench.programme, report_keys=new_key)
    assert (await is_stored(bench), await read_file(bench)) == (False, None)
    await upload(bench)
    assert await read_file(bench) == FIRST + LAST


async def test_a_file_that_is_cut_short_in_the_database_does_not_open(bench):
    await upload(bench)
    await change(bench.store, "DELETE FROM document_parts WHERE part = 1")
    await change(bench.store, "UPDATE document_parts SET is_last = 1 WHERE part = 0")
    assert await read_file(bench) is None


async def test_the_changes_in_the_journal_restore_a_file(bench):
    await bench.store.write(changes.start_capturing)
    await upload(bench)
    lines = await bench.store.write(changes.take)
    await change(bench.store, "DELETE FROM document_parts")

    async def restore(tx):
        await changes.apply(tx, await changes.tables(tx), lines)

    await bench.store.write(restore)
    assert await read_file(bench) == FIRST + LAST


@pytest.mark.parametrize(("size", "is_last"), [(PART_BYTES - 1, False), (PART_BYTES + 1, True), (0, True)])
def test_a_part_of_the_wrong_size_is_invalid(size, is_last):
    with pytest.raises(ValidationError, match="bytes in content"):
        RegistrationFileUploaded(sha256=HASH, part=0, content=bytes(size), is_last=is_last)


def test_a_part_fits_whatever_the_limits_of_the_site():
    envelope = Envelope("m1", RegistrationFileUploaded.kind, "portal", encode(part(0, FIRST))[0])
    assert decode(envelope, Limits(json_bytes_max=1024, file_bytes_max=1024)).content == FIRST
