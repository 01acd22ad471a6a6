"""Register a pharmacist, approve the registration, and sign in, all over AMQP.

This program uses aio-pika and PyNaCl, and none of this project's packages. Start a local development site with `make up`,
and then run this in the same folder:

    .venv/bin/python examples/register_and_approve.py

Each run registers a new pharmacist. docs/publishing/registration.md explains the steps.
"""

import asyncio
import base64
import email
import email.policy
import hashlib
import json
import re
import secrets
import time
import uuid
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import aio_pika
from aio_pika.abc import AbstractExchange, AbstractIncomingMessage
from nacl.public import PublicKey, SealedBox

SITE_FILE = Path(".local/env")
MAIL_FOLDER = Path(".local/mail")
ADMINISTRATOR = "administrators@example.org"  # the default value of PMP_ADMINISTRATORS
PASSWORD = "Plain-Secret-99!"  # noqa: S105 - the password of a made-up user
DOCUMENTS = ("photo_id", "identity_form")
REPLY_QUEUE = "amq.rabbitmq.reply-to"  # The workers do not reply to a queue that RabbitMQ names (amq.gen-…).
TIMEOUT_SECONDS = 60


async def register_and_approve(client: Client) -> None:
    """Send the messages that a portal would send for the applicant and for the administrator."""
    suffix = uuid.uuid4().hex[:8]
    registration_id = f"REG-{suffix}"
    address = f"robin.{suffix}@example.org"

    # 1. The applicant submits the registration form.
    form = {
        "registration_id": registration_id,
        "email": address,
        "role": "Pharmacist",
        "applicant": {
            "first_name": "Robin",
            "last_name": "Example",
            "date_of_birth": "1980-01-31",
            "phone": "860-555-0123",
            "employer_name": "Elm Street Pharmacy",
            "employer_address": "12 Elm Street, Hartford",
            "license_number": "PCT.0012345",
        },
        "consent": {"terms_version": "2026-01", "agreed_at": datetime.now(UTC).isoformat()},
    }
    await client.send("registration.submitted", form, password=PASSWORD)

    # 2. The applicant opens the link in the email, which verifies the email address.
    token = await asyncio.to_thread(wait_for_token, registration_id)
    await client.send("registration.email_verified", {"registration_id": registration_id}, token=token)

    # 3. The applicant uploads two identity documents. The portal keeps the files, and sends only a description of each.
    for document in DOCUMENTS:
        content = b"The bytes of a scanned document"
        upload = {
            "registration_id": registration_id,
            "document_id": f"DOC-{document}",
            "document": document,
            "media_type": "image/jpeg",
            "size_bytes": len(content),
            "sha256": hashlib.sha256(content).hexdigest(),
            "location": f"registrations/{registration_id}/{document}.jpg",
            "received_at": datetime.now(UTC).isoformat(),
        }
        await client.send("registration.document_received", upload)

    # 4. An administrator accepts each document.
    for document in DOCUMENTS:
        verdict = {
            "registration_id": registration_id,
            "document_id": f"DOC-{document}",
            "administrator": ADMINISTRATOR,
            "verdict": "accepted",
        }
        await client.send("approval.document_judged", verdict)

    # 5. The administrator approves the registration, which creates the account.
    decision = {"registration_id": registration_id, "administrator": ADMINISTRATOR, "decision": "approve"}
    await client.send("approval.administrator_decided", decision)

    # 6. The new user signs in. A portal would keep the session's secret in a cookie, and ask the user to set up MFA.
    session = hashlib.sha256(secrets.token_bytes(32)).hexdigest()
    reply = await client.send("account.login_attempted", {"address": address, "session": session}, password=PASSWORD)
    account = reply["result"]
    print(f"Signed in as {address} ({account['role']}). The password expires on {account['password_expires_on']}.")


class Client:
    """Publishes one message at a time, and waits for the workers' reply."""

    def __init__(self, site: dict[str, str], exchange: AbstractExchange) -> None:
        self.site = site
        self.exchange = exchange
        self.replies: asyncio.Queue[AbstractIncomingMessage] = asyncio.Queue()

    async def send(self, message_type: str, fields: dict[str, Any], **secrets: str) -> dict[str, Any]:
        """Publish the fields and the sealed secrets, and return the reply if the workers accept the message."""
        message_id = str(uuid.uuid4())
        sealed_fields = {name: self.seal(secret, message_type, message_id) for name, secret in secrets.items()}
        message = aio_pika.Message(
            json.dumps(fields | sealed_fields).encode(),
            type=message_type,
            message_id=message_id,
            user_id=self.site["RABBITMQ_USER"],
            timestamp=datetime.now(UTC),
            content_type="application/json",
            delivery_mode=aio_pika.DeliveryMode.PERSISTENT,
            priority=4,  # With aio-pika's default of 0, other clients' messages would overtake this one.
            reply_to=REPLY_QUEUE,
        )
        await self.exchange.publish(message, routing_key=message_type, mandatory=True)

        reply = await self.receive_reply(message_id)
        print(f"{message_type}: {reply['status']}")
        if reply["status"] != "accepted":
            raise NotAccepted(json.dumps(reply, indent=2))
        return reply

    async def receive_reply(self, message_id: str) -> dict[str, Any]:
        """Return the reply to this message. A reply can be delivered twice, so skip the replies to earlier messages."""
        async with asyncio.timeout(TIMEOUT_SECONDS):
            while True:
                delivery = await self.replies.get()
                if delivery.correlation_id == message_id:
                    reply: dict[str, Any] = json.loads(delivery.body)
                    return reply

    def seal(self, secret: str, message_type: str, message_id: str) -> str:
        """Encrypt a password or token with the workers' public key. The result is valid only in this one message."""
        content = {
            "sender": self.site["RABBITMQ_USER"],
            "kind": message_type,
            "message_id": message_id,
            "sealed_at": int(time.time()),
            "secret": secret,
        }
        public_key = PublicKey(base64.b64decode(self.site["SEALING_PUBLIC_KEY"]))
        box = SealedBox(public_key).encrypt(json.dumps(content).encode())
        encoded_box = base64.urlsafe_b64encode(box).decode().rstrip("=")
        return f"{self.site['SEALING_KEY_ID']}.{encoded_box}"


class NotAccepted(Exception):
    """The workers did not accept a message. The exception's text is their reply."""


def wait_for_token(registration_id: str) -> str:
    """Return the token in the emailed link. A real portal gets the token from the applicant's browser instead."""
    link_pattern = re.compile(rf"/verify/{registration_id}#([\w-]+)")
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while time.monotonic() < deadline:
        for file in MAIL_FOLDER.glob("*.eml"):
            message = email.message_from_bytes(file.read_bytes(), policy=email.policy.default)
            body = message.get_body(("plain",))
            if body and (link := link_pattern.search(body.get_content())):
                return link[1]
        time.sleep(0.2)
    raise TimeoutError(f"No verification email arrived in {MAIL_FOLDER}.")


def read_site_file() -> dict[str, str]:
    """Return the RabbitMQ login and the public key that `make up` wrote, as NAME=value lines."""
    if not SITE_FILE.exists():
        raise SystemExit(f"{SITE_FILE} does not exist. Run `make up` in this folder first, and leave it running.")
    site = {}
    for line in SITE_FILE.read_text().splitlines():
        if not line.startswith("#"):
            name, _, value = line.partition("=")
            site[name] = value
    return site


async def main(site: dict[str, str]) -> None:
    """Connect to RabbitMQ, listen for replies, and run the steps."""
    async with await aio_pika.connect(site["PMP_AMQP_URL"]) as connection:
        channel = await connection.channel(publisher_confirms=True, on_return_raises=True)
        exchange = await channel.get_exchange("pmp.inbound", ensure=False)
        client = Client(site, exchange)
        reply_queue = await channel.get_queue(REPLY_QUEUE, ensure=False)
        await reply_queue.consume(client.replies.put, no_ack=True)
        await register_and_approve(client)


if __name__ == "__main__":
    asyncio.run(main(read_site_file()))
