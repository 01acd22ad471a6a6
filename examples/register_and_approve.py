"""Register a new pharmacist on a local site, approve the registration, and sign in. See docs/publishing/python.md."""

import email
import email.policy
import hashlib
import os
import re
import secrets
import time
from datetime import UTC, datetime
from pathlib import Path

from pmp_client import SealingKey, SyncPublisher
from pmp_client.messages.account import AccountLoginAttempted
from pmp_client.messages.approval import ApprovalAdministratorDecided, ApprovalDocumentJudged
from pmp_client.messages.registration import (
    RegistrationDocumentReceived,
    RegistrationEmailVerified,
    RegistrationSubmitted,
)


def wait_for_token(registration_id: str) -> str:
    """Return the token in the emailed link. A real portal gets it from the applicant's browser instead."""
    for _ in range(300):
        for file in Path(".local/mail").glob("*.eml"):
            body = email.message_from_bytes(file.read_bytes(), policy=email.policy.default).get_body(("plain",))
            if body and (link := re.search(rf"/verify/{registration_id}#([\w-]+)", body.get_content())):
                return link[1]
        time.sleep(0.2)
    raise SystemExit("No verification email arrived in .local/mail.")


key = SealingKey(os.environ["SEALING_KEY_ID"], os.environ["SEALING_PUBLIC_KEY"])
pmp = SyncPublisher(os.environ["PMP_AMQP_URL"], app_id="portal", sealing_key=key)

suffix = secrets.token_hex(4)
registration_id, address, password = f"REG-{suffix}", f"robin.{suffix}@example.org", "Plain-Secret-99!"
applicant = {
    "first_name": "Robin",
    "last_name": "Example",
    "date_of_birth": "1980-01-31",
    "phone": "860-555-0123",
    "employer_name": "Elm Street Pharmacy",
    "employer_address": "12 Elm Street, Hartford",
    "license_number": "PCT.0012345",
}
consent = {"terms_version": "2026-01", "agreed_at": datetime.now(UTC)}
form = {"email": address, "password": password, "role": "Pharmacist", "applicant": applicant, "consent": consent}
pmp.call(RegistrationSubmitted, {"registration_id": registration_id, **form})
pmp.call(RegistrationEmailVerified(registration_id=registration_id, token=wait_for_token(registration_id)))

review = {"registration_id": registration_id, "administrator": "administrators@example.org"}
for document in ("photo_id", "identity_form"):
    scan = b"The portal keeps the file, and sends only a description."
    received = RegistrationDocumentReceived(
        registration_id=registration_id,
        document_id=document,
        document=document,
        media_type="image/jpeg",
        size_bytes=len(scan),
        sha256=hashlib.sha256(scan).hexdigest(),
        location=f"registrations/{registration_id}/{document}.jpg",
        received_at=datetime.now(UTC),
    )
    pmp.call(received)
    pmp.call(ApprovalDocumentJudged, review | {"document_id": document, "verdict": "accepted"})
pmp.call(ApprovalAdministratorDecided, review | {"decision": "approve"})

session = hashlib.sha256(secrets.token_bytes(32)).hexdigest()  # A portal keeps these random bytes in a cookie.
account = pmp.call(AccountLoginAttempted(address=address, password=password, session=session))
print(f"Signed in as {address} ({account.role}). The password expires on {account.password_expires_on}.")
