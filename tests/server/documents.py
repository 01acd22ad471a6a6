"""Upload an applicant's document as 0.16.0 did, and open it after the upgrade."""

import json

from tests.server.procedures import DESK, PASSWORD, Operator

_SCAN = f"{DESK}/scan.pdf"
_PORTAL_FOLDER = "/var/lib/pmp-portal/documents"
_SIZE_BYTES = 15 * 2**20
_OPEN_DOCUMENT = """
import asyncio, hashlib, sys
from messages.answer_sealing import make_key, open_sealed, public_part
from messages.list import ListDocumentRequested
from messages.registration import FilePart
from workers.client import Publisher

async def main():
    digest = hashlib.sha256()
    async with Publisher(sys.argv[1], app_id="portal") as publisher:
        for number in range(100):
            key = make_key()
            request = ListDocumentRequested(
                registration_id="REG-2026-000123", document_id="DOC-1", part=number, answer_key=public_part(key)
            )
            reply = await publisher.ask(request)
            assert reply.status == "accepted", reply
            part = FilePart.model_validate_json(open_sealed(reply.result["sealed"], key))
            digest.update(part.content)
            if part.is_last:
                return print(digest.hexdigest())
asyncio.run(main())
"""
"""Prints the hash of the document, which it gets from the workers as the portal does."""


def upload_document(operator: Operator) -> None:
    """Put a file of the maximum size into the portal's folder, and send the workers only its description."""
    run = operator.server.run
    run(f"{{ printf %%PDF-; head -c {_SIZE_BYTES - 5} /dev/urandom; }} >{_SCAN}")
    sha256 = _hash_scan(operator)
    operator.server.wait_for(f"install -o pmp-portal -m 600 {_SCAN} {_PORTAL_FOLDER}/{sha256}")
    file = {"media_type": "application/pdf", "size_bytes": _SIZE_BYTES, "sha256": sha256}
    for kind, fields in {
        "registration.submitted": {},
        "registration.document_received": file | {"location": f"portal:{sha256}"},
    }.items():
        operator.server.write(f"{DESK}/message.json", json.dumps(operator.read_sample(kind) | fields))
        reply = run(f"pmp publish {kind} {DESK}/message.json --wait")
        assert "accepted" in reply.lower(), reply


def open_document(operator: Operator) -> None:
    """Wait until the workers return the document."""
    operator.server.write(f"{DESK}/open_document.py", _OPEN_DOCUMENT)
    login = f"amqp://pmp-portal:{PASSWORD}@127.0.0.1/pmp"
    python = "/opt/pmp/current/bin/python"
    operator.server.wait_for(f"{python} {DESK}/open_document.py {login} | grep {_hash_scan(operator)}")


def lose_copied_file(operator: Operator) -> None:
    """Delete the file, which the portal must have kept, so that the document can only come from the database."""
    open_document(operator)
    operator.server.run(f"rm {_PORTAL_FOLDER}/{_hash_scan(operator)}")


def _hash_scan(operator: Operator) -> str:
    return operator.server.run(f"sha256sum {_SCAN}").split()[0]
