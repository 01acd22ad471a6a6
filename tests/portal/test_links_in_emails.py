"""Every link in every email opens the right page for its recipient: at once, and again when all is decided.

The journeys cover every notice, or `tests/house/test_notices_fit.py` fails.
"""

import re
import secrets
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from urllib.parse import urlsplit

import pytest

from frontends.portal.cookies import SESSION_COOKIE, cookie_name
from handlers.outcomes import Done
from messages.approval import ApprovalAdministratorDecided, ApprovalSupervisorDecided
from messages.registration import RegistrationInformationSupplied
from messages.session import session_hash
from notifier.catalog import load_catalog
from notifier.pages import PAGES
from notifier.render import build_preview
from store.accounts import accounts, applicants, sessions
from tests.helpers import people
from tests.helpers.email_journeys import JOURNEYS
from tests.portal.in_process import URL, Portal, portal_in
from tests.unit.handlers.bench import HandlerBench, example_programme

PUBLIC, EVERYONES_OWN, PRIVATE = "public", "each user has their own", "other users are refused"
EXPECTED = {
    "register": (PUBLIC, "account"),
    "registration": (PRIVATE, "registration"),
    "documents": (PRIVATE, "documents"),
    "question": (PRIVATE, "additional information"),
    "supervisors": (PRIVATE, "supervisor"),
    "delegate_request": (PRIVATE, "delegate"),
    "delegates": (EVERYONES_OWN, "delegates|supervisors"),
    "sign_in": (PUBLIC, "sign in"),
    "account": (EVERYONES_OWN, "my account"),
    "password": (EVERYONES_OWN, "password"),
    "forgot_password": (PUBLIC, "password"),
    "terms": (PUBLIC, "terms of use"),
    "reviews": (EVERYONES_OWN, "review"),
    "alerts": (EVERYONES_OWN, "alerts"),
    "how_to_report": (PUBLIC, "report"),
    "new_report": (PRIVATE, "upload a file"),
    "new_fill": (EVERYONES_OWN, "enter a prescription"),
    "ticket": (PRIVATE, ""),
    "admin_ticket": (PRIVATE, ""),
    "admin_registration": (PRIVATE, "registration for robin"),
    "admin_conduct": (PRIVATE, ""),
    "admin_today": (PRIVATE, "dashboard"),
    "admin_account": (PRIVATE, "robin"),
    "admin_change": (PRIVATE, "account changes for robin"),
    "admin_requests": (PRIVATE, "requests"),
    "to_do": (EVERYONES_OWN, "tasks"),
    "request": (PRIVATE, "denied"),
    "verify": (PUBLIC, "email address"),
    "reset": (PUBLIC, "password"),
    "confirm_address": (PUBLIC, "address"),
    "enter": (PUBLIC, "one-time link"),
}
"""Who may open each page, and words of its heading. Without words, the page must show the number in its address."""
NOT_IN_EMAILS = {
    "admin_patients",
    "admin_proposal",
    "admin_pharmacy",
    "admin_new_pharmacy",
    "admin_file",
    "admin_sender",
}
"""The page Today links to these."""
AFTER_THE_DECISION = dict.fromkeys(("documents", "question", "supervisors"), "registration") | {
    "delegate_request": "no action needed"
}
ADMINISTRATOR, STRANGER = "chief@example.org", "stranger@example.org"


def page_of(link):
    (name,) = [name for name in EXPECTED if re.fullmatch(re.sub(r"\{\w+\}", "[^/]+", PAGES[name]), urlsplit(link).path)]
    return name


def links_in(mail):
    seen = build_preview(mail)
    text_links = set(re.findall(re.escape(URL) + r"/\S+", seen.text))
    links = set(re.findall(f'href="({re.escape(URL)}/[^"]+)"', seen.html))
    is_digest = b"X-PMP-Notice: administrators.digest" in mail.content  # Only its HTML part links each row.
    assert text_links <= links if is_digest else text_links == links
    return links


async def past_new_terms(browser, link):
    if (await browser.open(link)).path.startswith("/terms/"):
        await browser.press(browser.main.all("button")[0].text, {one.text: True for one in browser.main.all("label")})
    return browser


@dataclass
class Readers(HandlerBench):
    """A bench whose recipients open each new link."""

    portal: Portal = None
    is_over: bool = False
    opened: set = field(default_factory=set)
    wrong: list = field(default_factory=list)

    async def send(self, message, **how):
        outcome = await super().send(message, **how)
        await self.read(self.written[len(self.written) - len(self.mails) :])
        return outcome

    async def sweep(self, on, name="password_expiry"):
        staged = await super().sweep(on, name)
        await self.read(self.written[len(self.written) - len(self.mails) :])
        return staged

    async def read(self, mails):
        for recipient, link in sorted(
            {(mail.recipient, link) for mail in mails for link in links_in(mail)} - self.opened
        ):
            self.opened.add((recipient, link))
            await self.try_link(recipient, link)

    async def try_link(self, recipient, link):
        self.portal.clock.ahead = self.now - datetime.now(UTC)
        name, path = page_of(link), urlsplit(link).path
        audience, words = EXPECTED[name]
        if self.is_over and name in AFTER_THE_DECISION:
            words += f"|{AFTER_THE_DECISION[name]}"
        browser = await self.portal.browser()
        await browser.open(link)
        if audience != PUBLIC:
            self.expect(browser, "a visitor", link, browser.response.url.params.get("next") == path)
            if audience == PRIVATE:
                stranger = await past_new_terms(await self.signed_in(STRANGER), link)
                self.expect(stranger, "a stranger", link, stranger.status in (403, 404))
            if (
                browser := await self.signed_in(ADMINISTRATOR if name.startswith("admin") else recipient, name)
            ) is None:
                assert self.is_over, f"{recipient} cannot sign in to open {link}"
                return
            await past_new_terms(browser, link)
        if self.is_over and name == "reset":  # The link has been used.
            self.expect(browser, recipient, link, browser.status == 410 and "Get a new link" in browser.text)
            return
        is_right = re.search(words, browser.title, re.IGNORECASE) if words else path.rpartition("/")[2] in browser.text
        self.expect(browser, recipient, link, browser.status == 200 and is_right)

    def expect(self, browser, who, link, holds):
        if not holds:
            self.wrong.append(f"{who} opens {link}, and gets {browser.status} {browser.path}: {browser.title}")

    async def signed_in(self, address, page=""):
        """Return a browser with the session that this address can have now. A closed account or registration has none."""
        account = await self.store.read(lambda tx: accounts.find_by_address(tx, address))
        applicant = await self.store.read(lambda tx: applicants.find_by_address(tx, address))
        if account is not None and account.state == "active":
            holder = ("account", account.account_id)
        elif applicant is not None:
            holder = ("applicant", applicant.registration_id)
        elif page in ("ticket", "new_report", "new_fill"):
            holder = ("link", "")
        else:
            return None
        secret, browser = f"s{secrets.token_hex(32)}", await self.portal.browser()
        session = sessions.Session(session_hash(secret), *holder, address, self.now, self.now + timedelta(hours=1))
        await self.store.write(lambda tx: sessions.insert(tx, session))
        browser.client.cookies.set(
            cookie_name(SESSION_COOKIE, self.portal.site.settings), secret, domain=urlsplit(URL).hostname
        )
        return browser


async def _mended_and_approved(bench):
    """A delegate is refused by a supervisor and asked a question, and is approved in the end."""
    about, by = {"registration_id": "REG-1"}, {"administrator": "a@example.org"}
    for name in ("sam", "alex"):
        await bench.open_account(name.upper(), email=f"{name}@example.org", role="Dentist")
    await bench.register(role=people.DELEGATE, supervisors=("sam@example.org",))
    await bench.complete()
    for message in (
        ApprovalSupervisorDecided(**about, supervisor="sam@example.org", decision="refuse"),
        RegistrationInformationSupplied(**about, supervisors=("alex@example.org",)),
        ApprovalSupervisorDecided(**about, supervisor="alex@example.org", decision="approve"),
        ApprovalAdministratorDecided(**about, **by, decision="want_information", question="Which practice?"),
        RegistrationInformationSupplied(**about, answer="Example Clinic."),
        ApprovalAdministratorDecided(**about, **by, decision="approve"),
    ):
        assert isinstance(await bench.send(message), Done)
    # The digest leads to these through its page.
    for name in ("admin_registration", "admin_account", "admin_change", "admin_requests"):
        await bench.try_link(ADMINISTRATOR, URL + PAGES[name].format(reference="REG-1"))


async def _combined_notices(bench):
    """These replace several others when they are sent, and their links name no record."""
    await bench.open_account(role="Dentist")
    for template in load_catalog():
        if template.name in {one.listed_in for one in load_catalog()}:
            recipient = "files@example.org" if template.name.startswith("submission.") else "robin@example.org"
            mail = replace(bench._renderer.preview(template.name), recipient=recipient)
            for link in links_in(mail):
                if "{" not in PAGES[page_of(link)]:
                    await bench.try_link(recipient, link)


def test_every_page_of_the_portal_has_its_row():
    own = {name for name, address in PAGES.items() if address.startswith("/")}
    assert EXPECTED.keys() == own - NOT_IN_EMAILS


@pytest.mark.long
@pytest.mark.parametrize("journey", [*JOURNEYS, _mended_and_approved, _combined_notices], ids=lambda one: one.__name__)
async def test_story_11_every_link_opens_its_page(tmp_path, journey):
    programme = example_programme()
    async with portal_in(tmp_path, submitters=dict(programme.submitters)) as portal:
        for address, role in ((ADMINISTRATOR, "Admin"), (STRANGER, "Podiatrist")):
            await people.open_account(portal.store, address.partition("@")[0], role)
        bench = Readers(portal.store, programme, portal=portal)
        await journey(bench)
        bench.is_over, bench.opened = True, set()
        await bench.read(bench.written)
    assert not bench.wrong, "\n".join(bench.wrong)
