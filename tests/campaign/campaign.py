"""Run rounds of messages and faults one after the other, and check each of them."""

import asyncio
import json
import time
from collections import Counter
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from statistics import median

from tests.campaign import clock_jumps, cut_journal, missing_database  # noqa: F401 - the last only adds its fault
from tests.campaign.checker import Checker, Difference
from tests.campaign.faults import strike, weights
from tests.campaign.plan import TWO_CONTENTS, Round, Sending, plan
from tests.campaign.portal import Portal
from tests.campaign.recovery import Recovery, ends_with_recovery
from tests.campaign.site import CampaignSite
from tests.fault.wire import through
from tests.helpers import sequences
from workers.factory import open_store

LATE_SECONDS, LOST_SECONDS = 60.0, 600.0
"""After the faults, everything must have happened within the first time. What is missing after the second one counts as lost."""
_STILL_SECONDS = 2.0
"""After this time without a change, a lease belongs to a process that has ended."""


@dataclass(slots=True)
class Campaign:
    """Runs rounds on one site, and counts what happened."""

    site: CampaignSite
    portal: Portal
    checker: Checker
    say: Callable[[str], None]
    recovery: Recovery | None = None
    """None at a site without a journal."""
    gateways: Sequence[Portal] = ()
    recoveries: int = 0
    rounds: list[Round] = field(default_factory=list)
    waits: list[float] = field(default_factory=list)
    """For each round the seconds from the end of its faults until everything had happened."""
    failed: list[int] = field(default_factory=list)
    """The seeds of rounds with a difference."""
    badly_recovered: list[int] = field(default_factory=list)
    """The seeds whose recovered copy differs. ``pmp reconcile`` cannot see this."""

    async def prepare(self) -> None:
        """Register the pharmacy whose records the rounds send, and the administrator who decides."""
        async with open_store(self.site.base.settings()) as store:
            await sequences.open_administrator(store)
        body = sequences.register_pharmacy([self.portal.user, *self.site.gateways]).body
        first = Round(
            0, [Sending("0-1", "dispenser.registered", body, ("message 0-1 done", "answer accepted for 0-1"), 0.0)]
        )
        await self._play(first)
        if not await self._settled(first):
            raise RuntimeError("The site does not work: see its log.")

    async def run(self, seed: int, only: str = "") -> None:
        """Play the round of this seed, and wait until everything has happened once."""
        round_ = plan(seed, weights(self.site, only))
        async with open_store(self.site.base.settings()) as store:
            await sequences.open_accounts(store, round_.sequences)
        is_cut = any(fault.name == cut_journal.NAME for fault in round_.faults)
        recovery = self.recovery if is_cut or ends_with_recovery(seed) else None
        if recovery is not None:
            await recovery.back_up()
        await self._play(round_)
        began = time.monotonic()
        is_clean = await self._settled(round_)
        self.rounds.append(round_)
        self.waits.append(time.monotonic() - began)
        is_clean = is_clean and await self._jump_the_clock(round_)
        verdict = "ok" if is_clean else "DIFFERENT"
        names = ", ".join(fault.name for fault in round_.faults)
        self.say(f"{seed:>5}  {verdict}  {len(round_.sendings)} messages, {self.waits[-1]:.1f} s after: {names}")
        if not is_clean:
            self.failed.append(seed)
            self._describe(await self.checker.difference(round_))
        elif recovery is not None:
            if is_cut and await recovery.is_new_backup_asked_for():
                self.say("       The site asks for a new backup, and gets it.")
                await recovery.back_up()
            await self._recover(recovery, seed)

    async def _jump_the_clock(self, round_: Round) -> bool:
        for wrong_by, sendings in clock_jumps.steps(round_.seed):
            self.site.clock.value += wrong_by
            round_.sendings += sendings
            await self._play(Round(round_.seed, sendings))
            is_clean = await self._settled(round_)
            self.site.clock.value -= wrong_by
            if not is_clean:
                return False
        return True

    async def _recover(self, recovery: Recovery, seed: int) -> None:
        differences = await recovery.differences()
        self.recoveries += 1
        self.say(f"       pmp recover: {'DIFFERENT' if differences else 'the copy equals the live store'}")
        if differences:
            self.badly_recovered.append(seed)
        for line in differences:
            self.say(f"         {line}")

    async def reconcile(self) -> None:
        """Compare ``pmp reconcile`` with the checker: every confirmed message is there, and nothing is wrong."""
        found = json.loads(await self.site.pmp("reconcile", "--json"))
        confirmed = len(self.portal.confirmed) + sum(round_.odd_messages[TWO_CONTENTS] for round_ in self.rounds)
        agrees = found["clean"] == (not self.failed) and found["taken"] == confirmed
        self.say(f"       pmp reconcile: clean: {found['clean']}, {found['taken']:,} messages, {confirmed:,} confirmed")
        if not agrees:
            self.failed.append(self.rounds[-1].seed)
            self.say(f"         {found['offences']}")

    async def finish(self) -> bool:
        """Check all rounds again, because an effect may have come late. Print the result."""
        await self.reconcile()
        repeated = 0
        for round_ in self.rounds:
            found = await self.checker.difference(round_)
            if number := self.checker.repeated_mails(round_):
                repeated += number
                if all("broker" in fault.name for fault in round_.faults):  # these lose no reply of the mail server
                    found.doubled["email under its old Message-ID"] = number
            if any(found) and round_.seed not in self.failed:
                self.say(f"{round_.seed:>5}  DIFFERENT at the end")
                self.failed.append(round_.seed)
                self._describe(found)
        self._show_counts("faults", Counter(fault.name for round_ in self.rounds for fault in round_.faults))
        self._show_counts("faulty messages", sum((round_.odd_messages for round_ in self.rounds), Counter[str]()))
        late = sum(seconds > LATE_SECONDS for seconds in self.waits)
        self.say(
            f"{len(self.rounds):,} rounds, {sum(len(round_.sendings) for round_ in self.rounds):,} messages. "
            f"After the faults everything had happened within {median(self.waits):.1f} s (median), {max(self.waits):.0f} s "
            f"(longest), {late} times later than {LATE_SECONDS:.0f} s. {repeated} emails came again under their Message-ID."
        )
        self.say(f"Senders had {await self.checker.turns():,} turns in the backlog.")
        self.say(f"{self.recoveries:,} rounds ended with a recovery." if self.recovery else "The site had no journal.")
        seeds = sorted({*self.failed, *self.badly_recovered})
        self.say(f"DIFFERENT: seeds {seeds}" if seeds else "Nothing was lost, happened twice or ended out of order.")
        return not seeds

    def _show_counts(self, title: str, counts: Counter[str]) -> None:
        self.say(f"{counts.total():,} {title}:")
        for name, number in counts.most_common():
            self.say(f"  {number:>6,}  {name}")

    async def _play(self, round_: Round) -> None:
        async def publish(sendings: Sequence[Sending]) -> None:
            await asyncio.sleep(sendings[0].at)
            for one in sendings:
                await (self.portal if one.gateway is None else self.gateways[one.gateway]).publish(one)

        lines = [[one] for one in round_.sendings if not one.sequence]
        lines += [[one for one in round_.sendings if one.sequence == steps.name] for steps in round_.sequences]
        await asyncio.gather(*(strike(self.site, one) for one in round_.faults), *map(publish, lines))

    async def _settled(self, round_: Round) -> bool:
        """Wait until nothing differs. Release emails that are held, as an operator does.

        What waits for its time does not delay the campaign: the clock moves on.
        """
        moved_at = ended_at = time.monotonic()
        last = None
        while time.monotonic() < ended_at + LOST_SECONDS:
            now = await self.checker.difference(round_)
            if not any(now):
                return True
            if now != last:
                last, moved_at = now, time.monotonic()
            elif any("held" in effect for effect in now.doubled):  # two replies to one email were lost
                why = "The mail server works again"
                await self.site.pmp("outbox", "release", "--state", "held", "--all-matching", "--why", why)
            if await self._pass_time(round_, is_still=time.monotonic() > moved_at + _STILL_SECONDS):
                moved_at = time.monotonic()
            await asyncio.sleep(0.3)
        return False

    async def _pass_time(self, round_: Round, *, is_still: bool) -> bool:
        """Move the clock to the next time for which something waits. While processes work, do so only if nothing moves."""
        now = datetime.now(UTC) + timedelta(seconds=self.site.clock.value)
        due, is_busy = await self.checker.next_due(round_, now)
        if due is None or (is_busy and not is_still):
            return False
        self.site.clock.value += (due - now).total_seconds() + 0.001
        return True

    def _describe(self, found: Difference) -> None:
        for title, effects in (("lost", found.lost), ("not expected, or doubled", found.doubled)):
            for effect, number in sorted(effects.items()):
                self.say(f"         {title}: {effect}" + (f" ({number} times)" if number > 1 else ""))


@asynccontextmanager
async def campaign(
    site: CampaignSite, say: Callable[[str], None], *, has_journal: bool = False
) -> AsyncIterator[Campaign]:
    """Provide a campaign on this site. Its portal listens while the block runs."""
    base = site.base
    portal = Portal(through(site.portal_line, base.amqp_url, heartbeat=5), base.amqp_url, base.user)
    gateways = [
        Portal(
            through(site.portal_line, url, heartbeat=5),
            url,
            user,
            portal.confirmed,
            portal.received,
            hears_events=False,
        )
        for user, url in site.gateways.items()
    ]
    listening = [asyncio.create_task(one.listen()) for one in (portal, *gateways)]
    checker = Checker(base.store, portal, site.sink, [base.user, *site.gateways])
    recovery = Recovery(site) if has_journal else None
    try:
        made = Campaign(site, portal, checker, say, recovery, gateways)
        await made.prepare()
        yield made
    finally:
        for task, one in zip(listening, (portal, *gateways), strict=True):
            task.cancel()
            await one.close()
        await checker.close()
        if recovery is not None:
            await recovery.close()
