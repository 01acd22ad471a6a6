"""A few rounds of the campaign of seeded faults. ``make faults`` runs thousands."""

from tests.campaign.campaign import campaign
from tests.campaign.site import running
from tests.helpers.site import SubprocessSite


async def test_nothing_is_lost_or_doubled_in_some_rounds(site: SubprocessSite) -> None:
    """Each round has other messages and other faults. The checker and ``pmp reconcile`` find the same."""
    said: list[str] = []
    async with running(site) as whole, campaign(whole, said.append) as made:
        for seed in (1, 2):
            await made.run(seed)
        assert await made.finish(), "\n".join(said)
