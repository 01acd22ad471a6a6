"""Questions about patients: a worker dies before it answers, and nothing names a patient afterwards (rules 108 to 111)."""

import asyncio
import json
import signal
from datetime import date, timedelta

import pytest

from frontends.local.rabbitmq import Broker
from handlers.secrets import Vault
from messages.answer import Answer
from messages.answer_sealing import make_key, open_sealed, public_part
from messages.history import AnswerKey, Criteria, HistoryRequested
from messages.history_report import HistoryAnswer
from messages.sealing_key import SealingKey
from tests.helpers.live_folder import find_data_folder, read_files
from tests.helpers.people import open_account
from tests.helpers.records import bring, know_drugs, record
from tests.helpers.servers import local_rabbitmq
from tests.helpers.site import SubprocessSite
from workers import factory
from workers.client import Publisher
from workers.history_client import HistoryClient

USERS, QUESTIONS = 8, 25
"""Each user may search 30 times in ten minutes. With 40 users there are 1,000 answers, and the result is the same."""
ROBIN = Criteria(last_name="Wrenfeather", first_name="Robin", date_of_birth=date(1980, 1, 1))
MESSAGE_TABLES = ("inbox", "outbox", "deferred", "dead_letters", "audit", "refused_queries", "attempts")


@pytest.fixture(scope="module")
def rabbitmq(say):
    """Provide a broker whose files can be searched."""
    with local_rabbitmq(say) as broker:
        yield broker


@pytest.fixture
async def site(file_site: SubprocessSite, monkeypatch: pytest.MonkeyPatch) -> SubprocessSite:
    """Robin Wrenfeather has a fill, which did not come through the broker. The doctors D0 to D7 have accounts."""
    monkeypatch.setattr("tests.helpers.records.NOW", factory.now())
    async with factory.open_store(file_site.settings()) as store:
        await store.migrate()
        await factory.use_patient_secret(store)
        await know_drugs(store)
        filled_on = factory.now().date() - timedelta(days=7)
        await bring(store, record("701", filled_on=filled_on, patient={"last_name": "WRENFEATHER"}), now=factory.now())
        for number in range(USERS):
            await open_account(store, f"D{number}")
    return file_site


async def test_scenario_11(site: SubprocessSite) -> None:
    """A worker is killed between commit and answer. The portal repeats the message: the same report; one request stands.

    The request is committed before its answer leaves (rule 109).
    """
    key = make_key()
    message = HistoryRequested(
        request_id="P-1", requester="D0", is_current_patient=True, patient=ROBIN,
        answer_key=AnswerKey.model_validate(public_part(key)),
    )  # fmt: skip
    process = await site.launch("worker", struck="SIGKILL:answer_made:1")
    async with Publisher(site.amqp_url, app_id="portal", sealing_key=_sealing_key(site)) as portal:
        first = asyncio.create_task(portal.ask(message, message_id="m1", timeout_seconds=60))
        assert await site.ended(process) == -signal.SIGKILL
        first.cancel()
    killed_at = factory.now()
    assert site.counted.number("SELECT count(*) FROM history_copies") == 1
    await site.start("worker")
    async with Publisher(site.amqp_url, app_id="portal", sealing_key=_sealing_key(site)) as portal:
        answer: Answer = await portal.ask(message, message_id="m1", timeout_seconds=60)
    assert answer.result is not None
    opened = HistoryAnswer.model_validate_json(open_sealed(str(answer.result["sealed"]), key))
    assert opened.report is not None
    assert (len(opened.report.fills), opened.report.made_at < killed_at) == (1, True)
    assert site.counted.number("SELECT count(*) FROM history_requests") == 1


async def test_scenario_13(site: SubprocessSite, rabbitmq: Broker) -> None:
    """Many answered requests. Broker files, outbox, inbox, dead letters and logs are searched: no patient name, no drug.

    One question is not encrypted for the workers, and its name is found in the broker's files. So the search works.
    No answer is stored in these places (rule 110).
    """
    await site.start("worker", "relay")
    async with Publisher(site.amqp_url, app_id="portal", sealing_key=_sealing_key(site)) as portal:

        async def asks(user: str) -> int:
            answers = [await HistoryClient(portal, user).request(ROBIN) for _ in range(QUESTIONS)]
            return sum(answer.report is not None for answer in answers)

        assert sum(await asyncio.gather(*(asks(f"D{number}") for number in range(USERS)))) == USERS * QUESTIONS
        bad = {"patient": {"last_name": "Wrenfeather"}, "answer_key": {}}
        refused = await portal.ask_body(
            "history.requested", json.dumps(bad).encode(), content_type="application/json", message_id="bad"
        )
        assert refused.status == "refused"
    async with Publisher(site.amqp_url, app_id="portal") as careless:
        await HistoryClient(careless, "D0").request(ROBIN.model_copy(update={"last_name": "Plainfeather"}))
    left = {table: repr(site.counted.rows(f"SELECT * FROM {table}")).encode() for table in MESSAGE_TABLES}
    left["log"] = site.log().encode()
    left["broker"] = b"".join(content for _, content in read_files(await find_data_folder(rabbitmq)))
    for place, content in left.items():
        words = (b"WRENFEATHER",) if place == "broker" else (b"WRENFEATHER", b"OXYCODONE", b"1980-01-01")
        assert not [word for word in words if word in content.upper()], place
    assert b"Plainfeather" in left["broker"]


def _sealing_key(site: SubprocessSite) -> SealingKey:
    return Vault(site.settings().private_keys()).sealing_key
