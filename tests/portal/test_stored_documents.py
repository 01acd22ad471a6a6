"""Documents are in the database, so they outlast the portal's folder (rule 62)."""

import random
import shutil
from hashlib import sha256

import pytest

from frontends.portal import document_transfer, documents
from frontends.portal.document_transfer import FolderCopier
from messages.errors import BrokerAway
from messages.registration import PART_BYTES
from tests.portal.registrations import png, put_into_folder, upload

SCAN = b"%PDF-" + random.Random(1).randbytes(2 * PART_BYTES)


@pytest.fixture
def folder(portal):
    return portal.site.settings.documents


def count_uploads(portal):
    return portal.broker.kinds.count("registration.file_uploaded")


def fail_once_after_uploads(portal, number):
    ask = portal.broker.ask

    async def ask_or_fail(message, **options):
        if message.kind == "registration.file_uploaded" and count_uploads(portal) == number:
            portal.broker.ask = ask
            raise BrokerAway("RabbitMQ is away.")
        return await ask(message, **options)

    portal.broker.ask = ask_or_fail


async def download(portal, person, document_id):
    browser = await portal.browser(person)
    return (await browser.open(f"/registrations/{person.id}/documents/{document_id}")).response.content


@pytest.mark.long
async def test_a_document_of_the_maximum_size_opens_without_the_folder(portal, folder):
    person, content = await portal.applicant(), b"%PDF-" + random.Random(2).randbytes(documents.BYTES_MAX - 5)
    browser = await (await portal.browser(person)).open(f"/registrations/{person.id}/documents")
    await browser.press("Upload", {"File": ("scan.pdf", content)})
    assert not (folder / sha256(content).hexdigest()).exists()
    await browser.open(f"/registrations/{person.id}/documents")
    assert "list.document_requested" not in portal.broker.kinds
    assert (await browser.follow("Notarized identity form")).response.content == content


async def test_an_interrupted_upload_is_not_accepted_and_can_be_repeated(portal):
    person = await portal.applicant()
    browser = await (await portal.browser(person)).open(f"/registrations/{person.id}/documents")
    fail_once_after_uploads(portal, 1)
    await browser.press("Upload", {"File": ("scan.pdf", SCAN)})
    assert (browser.status, portal.counted.number("SELECT count(*) FROM registration_documents")) == (503, 0)
    await browser.press("Upload", {"File": ("scan.pdf", SCAN)})
    await browser.open(f"/registrations/{person.id}/documents")
    assert (await browser.follow("Notarized identity form")).response.content == SCAN


async def test_the_folder_is_copied_once_even_if_that_is_interrupted(portal, folder):
    person, contents = await portal.applicant(), [SCAN, SCAN[:-1]]
    ids = [await upload(portal, person, "other", content, is_in_folder=True) for content in contents]
    assert await download(portal, person, ids[1]) == contents[1]

    fail_once_after_uploads(portal, 4)  # Each file has three parts.
    interrupted = FolderCopier(folder, portal.broker)
    await interrupted.run_once()
    for _ in range(2):  # The portal is restarted.
        await FolderCopier(folder, portal.broker).run_once()
    assert (count_uploads(portal), interrupted.fault) == (4 + 3, None)
    assert documents.list_hashes(folder) == {sha256(content).hexdigest() for content in contents}

    shutil.rmtree(folder)
    assert [await download(portal, person, document_id) for document_id in ids] == contents


async def test_a_damaged_file_is_reported_until_it_is_repaired_and_holds_up_no_other(portal, folder):
    damaged = put_into_folder(portal, png("first"))
    damaged.write_bytes(b"changed")
    put_into_folder(portal, png("second"))
    copier = FolderCopier(folder, portal.broker)
    await copier.run_once()
    assert (damaged.name in copier.fault, count_uploads(portal)) == (True, 1)
    put_into_folder(portal, png("first"))
    await copier.run_once()
    assert (copier.fault, count_uploads(portal)) == (None, 2)
    sent = len(portal.broker.kinds)
    await copier.run_once()
    assert len(portal.broker.kinds) == sent


async def test_a_file_that_is_too_large_for_the_database_is_reported(portal, folder, monkeypatch):
    monkeypatch.setattr(document_transfer, "_STORED_BYTES_MAX", len(SCAN) - 1)
    file, copier = put_into_folder(portal, SCAN), FolderCopier(folder, portal.broker)
    await copier.run_once()
    assert (file.name in copier.fault, count_uploads(portal)) == (True, 0)
