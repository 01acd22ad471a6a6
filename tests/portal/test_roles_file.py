"""Change one key of one profile at a time. What ``pmp roles`` then shows is what every entrance enforces and offers."""

import json
import re
from contextlib import nullcontext
from dataclasses import dataclass
from types import SimpleNamespace
from typing import get_args

import httpx2
import pytest
from starlette.applications import Starlette

from frontends.cli.installers import site as site_commands
from frontends.http_api.fhir_routes import mount_fhir_routes
from frontends.portal.sending import Refused
from handlers.program.roles import Credential, Role, load_roles, standard_roles
from messages.approval import ApprovalAdministratorDecided, ApprovalTrainingCompleted
from messages.card import CardChecked
from messages.credential import CredentialChanged
from messages.history import HistoryRequested
from messages.list import ListRequested
from messages.registration import RegistrationSubmitted
from messages.review import ReviewCaseOpened, ReviewRequested
from messages.session import SessionLaunched, session_hash
from messages.values.identifier_systems import ACCOUNT
from store.accounts import accounts
from tests.helpers.people import apply, link, open_account, own_numbers
from tests.helpers.seeds import SerialNumbers
from tests.portal.in_process import portal_in
from tests.portal.people import ADMINISTRATOR, PASSWORD, made_up

pytestmark = pytest.mark.long

SHIPPED = {role.profile: role for role in standard_roles()}
PRESCRIBERS = {"prescriber", "prescriber_without_dea", "resident", "federal_prescriber"}
PATIENT = {"first_name": "Sam", "last_name": "Aspen", "date_of_birth": "1980-01-31"}
REQUIREMENTS = {
    "documents": "document_missing",
    "supervisor": "supervisor_missing",
    "agency_list": "not_listed",
    "authorised": "not_authorised",
}
"""The keys that delay an approval, and the code with which each does."""
REPORT_PAGES = {"/search", "/schedule", "/admin/copy", "/admin/searches"}
NUMBERS = SerialNumbers()


@dataclass
class Table:
    """One profile's user, who has a supervisor and a delegate of other profiles, whatever the user's role allows."""

    portal: object
    shipped: Role
    file: object
    capsys: object
    user: object = None
    browser: object = None
    shown: object = None
    """The role in ``pmp roles --json``, and the column ``patients`` of the text."""
    wrong: list = None

    async def hire(self):
        is_taken = self.shipped.profile == "prescriber"
        supervisor = await self.portal.person("VA Prescriber" if is_taken else "Dentist")
        self.supervisor_id = supervisor.id
        named = supervisor if self.shipped.supervisor else None
        self.user = await self.portal.person(self.shipped.name, supervisor=named, is_trained=False)
        if named is None:
            await link(self.portal.store, self.user.id, supervisor.id)
        is_taken = self.shipped.profile == "licensed_delegate"
        await open_account(self.portal.store, "AIDE", SHIPPED[f"{'un' * is_taken}licensed_delegate"].name)
        await link(self.portal.store, "AIDE", self.user.id)
        self.browser = await self.portal.browser(self.user)

    def change(self, key, value):
        self.row = f"{key} = {json.dumps(value)}"
        self.file.write_text(f"[profile.{self.shipped.profile}]\n{self.row}\n")
        self.portal.use_roles(load_roles(self.file))
        self.capsys.readouterr()
        site_commands.roles(json=True)
        (role,) = (role for role in json.loads(self.capsys.readouterr().out) if role["name"] == self.shipped.name)
        site_commands.roles()
        _, header, *lines = (re.split(r" {2,}", line) for line in self.capsys.readouterr().out.splitlines())
        (patients,) = (line[header.index("patients")] for line in lines if line[0] == self.shipped.name)
        self.shown = SimpleNamespace(**role, patients=patients)
        self.written = self.shipped.model_copy(update={key: value})

    def expect(self, what, actual, expected):
        if actual != expected:
            self.wrong.append(f"{self.row}: {what} is {actual}")

    async def refusal(self, kind, **fields):
        try:
            await self.portal.does(kind, **fields)
        except Refused as refused:
            assert refused.answer.status != "failed", refused.answer
            return refused.answer
        return None

    async def accepts(self, kind, **fields):
        return await self.refusal(kind, **fields) is None

    async def gets_report(self, requester, **fields):
        request = {"request_id": f"R{next(NUMBERS)}", "patient": PATIENT, "is_current_patient": True}
        return await self.accepts(HistoryRequested, requester=requester, **request, **fields)

    async def gets_fhir_report(self, *account_ids):
        publisher = self.portal.site.publisher

        async def login(_):
            return publisher

        api = SimpleNamespace(login=login, sending=lambda _: nullcontext(publisher))
        users = [{"identifier": [{"system": ACCOUNT, "value": account_id}]} for account_id in account_ids]
        resources = dict(zip(("authorized-practitioner", "delegate-practitioner"), users, strict=False))
        resources["patient"] = {"name": [{"family": "Aspen", "given": ["Sam"]}], "birthDate": "1980-01-31"}
        parameters = [{"name": name, "resource": resource} for name, resource in resources.items()]
        app = Starlette(routes=[mount_fhir_routes(api, self.portal.store, None)])
        async with httpx2.AsyncClient(transport=httpx2.ASGITransport(app), base_url="https://example.org") as client:
            body = {"resourceType": "Parameters", "parameter": parameters}
            reply = await client.post("/fhir/Patient/$pdmp-history", json=body)
        return '"no-data"' in reply.text

    async def check_access(self, *, is_trained):
        shown, user_id = self.shown, self.user.id
        has_full_access = is_trained or not shown.training
        has_reports = shown.patients in ("yes", "for supervisor", "with case", "with reason") and has_full_access
        treats = has_reports and shown.patients in ("yes", "for supervisor")
        acting = {"on_behalf_of": self.supervisor_id} if shown.queries == "for_supervisor" else {}
        case_number = f"C{next(NUMBERS)}"
        has_case = await self.accepts(ReviewCaseOpened, account_id=user_id, case_number=case_number)
        self.expect("a new case", has_case, shown.queries == "with_case")
        grounds = {"case_number": case_number, "reason": "A complaint."}
        grounds |= {"date_of_death": self.portal.today} if shown.history == "examiner" else {}

        self.expect("a report", await self.gets_report(user_id, **acting, **grounds), has_reports)
        is_unconditional = has_reports and shown.patients == "yes"
        self.expect("a report without conditions", await self.gets_report(user_id), is_unconditional)
        for_user = await self.gets_report("AIDE", on_behalf_of=user_id, **grounds)
        self.expect("a delegate's report", for_user, is_unconditional and shown.delegates)
        self.expect("a FHIR report", await self.gets_fhir_report(*acting.values(), user_id), treats)
        launch = {"session": session_hash(case_number), "request_id": case_number, "ehr": "mercy", "subject": "u"}
        identifiers = [{"system": ACCOUNT, "value": user_id}]
        self.expect("a launch", await self.accepts(SessionLaunched, **launch, identifiers=identifiers), treats)
        has_records = shown.queries in ("yes", "for_supervisor", "with_case") and has_full_access
        record = {"requester": user_id, "patient": {"patient_id": "0" * 32}, "case_number": case_number}
        self.expect("a record", await self.accepts(ReviewRequested, **record, **acting), has_records)
        has_alerts = await self.accepts(ListRequested, list="alerts", reader=user_id, **acting)
        self.expect("the list of alerts", has_alerts, has_records and shown.queries != "with_case")
        has_cards = shown.history == "cards" and shown.patients != "no" and has_full_access
        card = {"request_id": f"K{next(NUMBERS)}", "number": "1234567", "date_of_birth": "1980-01-31"}
        self.expect("a card check", await self.accepts(CardChecked, requester=user_id, **card), has_cards)

        # Whatever is shown, the role has no more than ``queries`` says in the file.
        if self.written.history != "administrator" and self.written.queries in ("no", "registry"):
            self.expect("patient access", has_reports or has_records, expected=False)

        page = await self.browser.open("/search")
        menu = {one.get("href") for nav in page.page.all("nav") for one in nav.all("a")}
        # Law enforcement can prepare its cases before the training, and the search tells it what is missing.
        offers_reports = has_reports or shown.patients == "with case"
        self.expect("the search page", page.status == 200, offers_reports)
        self.expect("a report in the menu", not menu.isdisjoint(REPORT_PAGES), offers_reports)
        self.expect("cards in the menu", "/cards" in menu, has_cards)
        self.expect("cases in the menu", "/cases" in menu, has_case)
        self.expect("delegates in the menu", "/delegates" in menu, shown.delegates or bool(acting))
        self.expect("the dashboard in the menu", "/admin/today" in menu, shown.group == "System Admin")
        is_prescriber = shown.history == "treating" and shown.profile in PRESCRIBERS | {"veterinarian"}
        self.expect("reviews in the menu", "/reviews" in menu, treats and (is_prescriber or bool(acting)))

    async def check_approval(self):
        name = f"NEW{next(NUMBERS)}"
        await apply(self.portal.store, name, self.shipped.name)
        decision = {"registration_id": name, "decision": "approve", "administrator": ADMINISTRATOR}
        codes = {fault.code for fault in (await self.refusal(ApprovalAdministratorDecided, **decision)).faults}
        (programme,) = (await self.portal.does(ListRequested, list="programme")).result["items"]
        (steps,) = (role["steps"] for role in programme["roles"] if role["name"] == self.shipped.name)
        for key, code in REQUIREMENTS.items():
            self.expect(code, code in codes, getattr(self.shown, key))
            self.expect(f"the step {key}", key.replace("authorised", "authorisation") in steps, code in codes)

    async def check_form(self):
        person = made_up(self.shipped.name)
        refusal = await self.refusal(
            RegistrationSubmitted, registration_id=person.id, email=person.email, password=PASSWORD, role=person.role,
            applicant={"first_name": "Robin", "last_name": "Example"},
            consent={"terms_version": "2026-01", "agreed_at": self.portal.clock()},
        )  # fmt: skip
        missing = {fault.field.removeprefix("applicant.") for fault in refusal.faults}
        self.expect("the missing fields", missing, set(self.shown.fields))

    async def check_credential(self, kind):
        name = f"NEW{next(NUMBERS)}"
        await open_account(self.portal.store, name, self.shipped.name)
        number = own_numbers(name)["dea_number"] if kind == "dea" else str(next(NUMBERS))
        await self.portal.does(CredentialChanged, account_id=name, credential=kind, number=number, status="revoked")
        account = await self.portal.store.read(lambda tx: accounts.get(tx, name))
        self.expect(f"a suspension for {kind}", account.state == "suspended", kind in self.shown.credentials)


@pytest.mark.parametrize("profile", SHIPPED)
async def test_what_is_shown_is_enforced_and_offered(profile, tmp_path, monkeypatch, capsys):
    shipped, file = SHIPPED[profile], tmp_path / "roles.toml"
    monkeypatch.setattr(site_commands, "load_site_settings", lambda: SimpleNamespace(roles_file=file))
    async with portal_in(tmp_path, programme={"history_searches_max": 1000}) as portal:
        table = Table(portal, shipped, file, capsys, wrong=[])
        await table.hire()
        for needs_training in (False, True):
            table.change("training", needs_training)
            await table.check_access(is_trained=False)
        training = {"registration_id": table.user.id, "administrator": ADMINISTRATOR, "trained_on": portal.today}
        await portal.does(ApprovalTrainingCompleted, **training)
        await table.check_access(is_trained=True)

        for key in ("queries", "history", "group", "delegates"):
            for value in get_args(Role.model_fields[key].annotation) or (False, True):
                if value != getattr(shipped, key):
                    table.change(key, value)
                    await table.check_access(is_trained=True)
        for key in REQUIREMENTS:
            table.change(key, not getattr(shipped, key))
            await table.check_approval()
        await table.check_access(is_trained=True)
        for kind in get_args(Credential):
            table.change("credentials", sorted(shipped.credentials ^ {kind}))
            await table.check_credential(kind)
        table.change("fields", sorted(set(shipped.fields) ^ {"phone", "specialty"}))
        await table.check_form()
        await table.check_access(is_trained=True)
    assert not table.wrong, "\n".join(table.wrong)
