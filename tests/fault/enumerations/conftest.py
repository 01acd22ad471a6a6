import pytest

from tests.helpers.site import site_on
from workers.broker.declare import declare
from workers.broker.topology import plan_topology
from workers.factory import build_management_client


@pytest.fixture
async def site(rabbitmq, amqp_url, tmp_path, fresh_postgres_url):
    """Provide a site on PostgreSQL with a journal. Its connections are not encrypted, so that their requests can be read."""
    site = site_on(rabbitmq, amqp_url, tmp_path, f"{fresh_postgres_url}?sslmode=disable")
    await declare(amqp_url, build_management_client(site.settings()), plan_topology(), journal=True)
    yield site
    await site.stop_all()
