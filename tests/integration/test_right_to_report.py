"""A portal or SFTP server learns at its start whether it may report, and leaves no message by asking."""

import uuid
from urllib.parse import urlsplit

from tests.helpers.site import site_on
from workers.broker import users
from workers.broker.permissions import is_kind_refused
from workers.broker.queue_depths import depths
from workers.factory import build_management_client

KIND = "dispensation.uploads_delayed"


async def test_only_a_missing_right_is_a_refusal(rabbitmq, amqp_url, tmp_path):
    site = await site_on(rabbitmq, amqp_url, tmp_path).declared()
    management, user, parts = build_management_client(site.settings()), uuid.uuid4().hex, urlsplit(amqp_url)
    url = parts._replace(netloc=f"{user}:made-up@{parts.netloc.rpartition('@')[2]}").geturl()
    await users.put_user(management, user, "made-up")
    for kinds, is_refused in ((["session.checked"], True), (["session.checked", KIND], False)):
        await users.permit(management, user, kinds)
        assert [await is_kind_refused(url, KIND) for _ in range(10)] == [is_refused] * 10
    await users.delete_user(management, user)
    assert not any(queue.depth for queue in await depths(amqp_url, None))
