"""A power cut of the broker, which takes the newest records from the journal."""

import asyncio
from collections.abc import AsyncIterator

from tests.campaign.faults import fault
from tests.campaign.plan import Fault
from tests.campaign.site import CampaignSite
from tests.helpers.journal import cut_power, journal_sizes

NAME = "journal cut by a power failure"


def _has_own_journal(site: CampaignSite) -> bool:
    return bool(site.broker_node and site.broker_node.pid and journal_sizes(site.broker_node))


@fault(NAME, 0.3, _has_own_journal, is_of_server=True)
async def journal_cut(site: CampaignSite, _: Fault) -> AsyncIterator[None]:
    """RabbitMQ confirms a stream's messages before they are on the disk."""
    sizes = journal_sizes(site.broker_node)
    yield
    await asyncio.to_thread(cut_power, site.broker_node, sizes)
