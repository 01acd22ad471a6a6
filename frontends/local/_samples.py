"""Give a local development site its made-up files, drugs, users and fills, unless it has ruled them out."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import date

from frontends.local.example_drugs import has_only_examples, start_with_examples
from frontends.local.portal_user import PORTAL_USER
from frontends.local.private import Say
from frontends.local.sample_account import add_test_account
from frontends.local.sample_files import write_sample_files
from frontends.local.sample_reminders import send_reminders_now, send_reminders_when_due
from frontends.local.sample_site import (
    LOGINS_FILE,
    add_sample_users,
    is_new_store,
    load_sample_logins,
    send_sample_fills,
)
from frontends.local.site_file import LOCAL
from frontends.local.site_settings import is_portal_loopback_only
from frontends.local.without_samples import is_without_samples, rule_out_samples
from handlers.context import ProgramSettings
from messages.errors import PmpError
from store.contract import Store
from workers import factory
from workers.client import Publisher
from workers.settings import Settings


@dataclass(frozen=True, slots=True)
class Samples:
    """The sample data that a site has."""

    has_test_account: bool = False
    """Whether to tell client developers of the made-up prescriber for requesting patient reports. It is not in ``logins``."""
    logins: Mapping[str, str] = field(default_factory=dict)
    """The password of each sample user, by name."""
    needs_fills: bool = False
    """Whether the sample prescriptions must still be sent."""


async def prepare_samples(
    site: Settings, programme: ProgramSettings, say: Say, *, is_private: bool, no_samples: bool
) -> Samples:
    """Add sample drugs and users to a local development site, unless samples are ruled out now or were in an earlier run."""
    async with factory.open_store(site) as store:
        if no_samples:
            await rule_out_samples(store, factory.build_operator(site), factory.now())
        if not is_private:
            return Samples()
        if await is_without_samples(store):
            say(
                "Samples:      none. This site is for trial runs, and lacks the "
                "protections of a production installation."
            )
            return Samples()

        today = site.programme.local_date(factory.now())
        samples_folder = LOCAL / "samples"
        write_sample_files(samples_folder, today)
        say(f"Samples:      {samples_folder} has files to edit and send")
        samples = await _seed_database(store, site, programme, today)
        if await has_only_examples(store):
            say("Drugs:        fictional examples. Before using real data, run `pmp drugs update`.")
        return samples


async def _seed_database(store: Store, site: Settings, programme: ProgramSettings, today: date) -> Samples:
    """Add the drugs and the test account. Only a new database with a portal on this machine gets users too."""
    is_new_with_portal = bool(site.portal_listen) and await is_new_store(store)
    await start_with_examples(store, site.programme.ndc_digits, factory.now())
    await add_test_account(store, factory.now())
    if is_new_with_portal and is_portal_loopback_only(site):
        await add_sample_users(store, programme, factory.now(), LOCAL / LOGINS_FILE)
        await send_reminders_now(store, programme, "password_expiry", today, factory.now())
    logins = dict(await load_sample_logins(store, LOCAL / LOGINS_FILE))
    return Samples(has_test_account=True, logins=logins, needs_fills=is_new_with_portal and bool(logins))


async def add_sample_treatment(site: Settings, say: Say) -> None:
    """Send the sample fills, and remind their prescriber of the review that they make due."""
    today = site.programme.local_date(factory.now())
    try:
        async with Publisher(site.amqp_url.get_secret_value(), app_id="pmp up") as gateway:
            await send_sample_fills(gateway, submitters=(gateway.user, PORTAL_USER), today=today)
        async with factory.open_store(site) as store:
            await send_reminders_when_due(store, factory.build_programme(site), "review_due", today, factory.now())
    except PmpError as error:
        say(f"warning: The site's sample data is incomplete. {error}")
