"""The portal and the pharmacies' gateways: they publish the messages of the story, and read the emails."""

import re
from collections.abc import AsyncIterator, Mapping
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from messages.answer import Answer
from messages.codec import encode
from messages.dispenser import DispenserRegistered
from messages.envelope import JSON
from messages.message import Message
from messages.patient import PatientMerged, PatientSplit
from messages.sealing_key import SealingKey
from tests.helpers.mail_parser import parsed
from tests.simulation.place import own_users
from tests.simulation.sent import SENDERS, Sender, SentMessage
from workers import factory
from workers.client import Publisher
from workers.settings import Settings

_LINKS = re.compile(r"/(?P<what>verify|reset|confirm-address|enter)/(?P<id>[\w.:-]+)#(?P<secret>[\w-]+)")
_UNKNOWN_SECRET = "a-link-that-nobody-mailed-to-anybody-000000"


@dataclass(slots=True)
class Mailbox:
    """The links in the emails that were sent: the newest of each registration or address."""

    folder: Path
    links: dict[str, tuple[str, str]] = field(default_factory=dict)
    secrets: set[str] = field(default_factory=set)
    _read: set[str] = field(default_factory=set)

    def newest(self, whose: str) -> tuple[str, str]:
        """Return the id and the secret of the newest link."""
        self.read()
        return self.links.get(whose.lower(), ("unknown", _UNKNOWN_SECRET))

    def read(self) -> None:
        """Read the emails that are new."""
        fresh = [file for file in self.folder.glob("*.eml") if file.name not in self._read]
        for file in sorted(fresh, key=lambda one: one.stat().st_mtime_ns):
            self._read.add(file.name)
            self._take(file.read_bytes())

    def _take(self, content: bytes) -> None:
        mail = parsed(content)
        body = mail.get_body(("plain",))
        for found in _LINKS.finditer(body.get_content() if body is not None else ""):
            whose = found["id"] if found["what"] == "verify" else str(mail["To"])
            self.links[whose.lower()] = (found["id"], found["secret"])
            self.secrets.add(found["secret"])


@dataclass(slots=True)
class Senders:
    """All senders of the story. ``published`` counts the messages, a repeated one once."""

    publishers: Mapping[Sender, Publisher]
    users: Mapping[Sender, str]
    """The broker user of each sender."""
    key: SealingKey
    mailbox: Mailbox
    patient_ids: Mapping[str, str]
    """By last name: the ids that the portal knows from earlier answers."""
    published: int = 0

    async def publish(self, sent: SentMessage, now: datetime) -> None:
        """Publish a message as its sender."""
        body, content_type = b"\x00 no reader understands this {", JSON
        file_name = ""
        if sent.message is not None:
            body, content_type = encode(self._sealed(sent, sent.message, now))
            file_name = str(getattr(sent.message, "file_name", ""))
        for _ in range(sent.times):
            await self.publishers[sent.sender].publish_body(
                sent.sent_kind, body, content_type=content_type, message_id=sent.message_id, file_name=file_name
            )
        self.published += 1

    async def ask(self, sent: SentMessage, now: datetime) -> Answer:
        """Publish a message as its sender, and return the reply. The caller counts it in ``published``."""
        assert sent.message is not None
        message = self._sealed(sent, sent.message, now)
        file_name = str(getattr(message, "file_name", ""))
        return await self.publishers[sent.sender].ask(message, message_id=sent.message_id, file_name=file_name)

    def _sealed(self, sent: SentMessage, message: Message, now: datetime) -> Message:
        """Return the message with its sealed secrets (rule 38), and with the ids that only answers and emails tell."""
        seal = partial(
            self.key.seal, sender=self.users[sent.sender], kind=message.kind, message_id=sent.message_id, sealed_at=now
        )
        change: dict[str, Any] = {name: seal(secret) for name, secret in sent.secrets.items()}
        if sent.password:
            change["password"] = seal(sent.password)
        if sent.link:
            link_id, secret = self.mailbox.newest(sent.link_of)
            secret = secret if sent.link == "newest" else _UNKNOWN_SECRET
            change["token"] = seal(secret)
            change |= {
                name: link_id for name in ("reset_id", "change_id", "link_id") if name in type(message).model_fields
            }
        if isinstance(message, DispenserRegistered):
            change["submitters"] = tuple(self.users[one] for one in SENDERS if one in message.submitters)
        if isinstance(message, PatientMerged) and sent.patient:
            same_as = tuple(self.patient_ids[one] for one in sent.same_as)
            change |= {"patient_id": self.patient_ids[sent.patient], "same_as": same_as}
        if isinstance(message, PatientSplit):
            change |= {"patient_id": self.patient_ids[sent.patient], "split_off": self.patient_ids[sent.same_as[0]]}
        return message.model_copy(update=change) if change else message


@asynccontextmanager
async def senders_of(site: Settings, patient_ids: Mapping[str, str]) -> AsyncIterator[Senders]:
    """Connect each sender with its own broker user, which is deleted at the end."""
    async with own_users(site) as urls, AsyncExitStack() as stack:
        publishers = {
            sender: await stack.enter_async_context(Publisher(url, app_id="simulation")) for sender, url in urls.items()
        }
        users = {sender: urlsplit(url).username or "" for sender, url in urls.items()}
        key = factory.build_programme(site).vault.sealing_key
        yield Senders(publishers, users, key, Mailbox(site.mail_folder), patient_ids)
