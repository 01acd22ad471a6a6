"""A click in a patient's chart shows that patient's report, and nothing else (rule 123)."""

import asyncio
import json
import logging
from contextlib import asynccontextmanager
from datetime import timedelta
from unittest.mock import Mock

import httpx2
import pytest
from starlette.responses import JSONResponse, RedirectResponse, Response, StreamingResponse
from structlog.testing import capture_logs

from frontends.local.site_settings import with_portal
from frontends.portal.app import portal_app
from frontends.portal.cookies import BrowserSecret
from frontends.portal.launch import ehr as ehr_client
from frontends.portal.launch import routes as launch_routes
from frontends.portal.launch.keys import LaunchKeys
from frontends.portal.sending import Refused, Sender
from frontends.portal.site import Site
from messages.account import AccountSuspended, AccountTermsPublished
from messages.delegate import DelegateLinked, DelegateUnlinked
from messages.errors import Misconfigured
from messages.history import HistoryPersonChosen, HistoryRequested, HistoryRequestsListed
from messages.session import SessionChecked, SessionEnded, SessionLaunched, session_hash
from tests.portal.ehr import SECRET, key, mock_ehr, patient, practitioner
from tests.portal.in_process import portal_in
from tests.portal.patients import BORN_ON, asking, fills
from tests.portal.people import ADMINISTRATOR, DELEGATE, OFFICER, made_up
from tests.portal.pharmacies import pharmacy, upload
from tests.unit.frontends.cli.conftest import pmp, site
from workers.settings import load_settings
from workers.settings.descriptions import format_value

pytestmark = pytest.mark.long

__all__ = ["pmp", "site"]

MERCY = {"fhir_url": "https://fhir.example.org/r4", "issuer": "https://login.example.org", "client_id": "pmp"}
OTHER = {"fhir_url": "http://127.0.0.1:1/fhir", "frame_origins": ["https://other.example.org"]}


class Clinic:
    """A portal, an EHR, a doctor, and Sam Aspen with two fills."""

    def __init__(self, portal, ehr, doctor):
        self.portal, self.ehr, self.doctor = portal, ehr, doctor

    async def browser(self):
        """Return a browser whose requests each reach a new portal process."""
        browser, made = await self.portal.browser(), self.portal.site

        async def new_process(*request):
            await portal_app(Site(made.settings, self.portal.broker, made.clock))(*request)

        browser.client._transport = httpx2.ASGITransport(new_process)
        return browser

    async def callback(self, browser, chart=None, user=None):
        """Click the button, and return the address with which the EHR sends the browser back."""
        path = self.ehr.launch(chart or patient("Aspen"), user or practitioner(self.doctor))
        left = await browser.client.get(path, follow_redirects=False)
        return self.ehr.callback(httpx2.URL(left.headers["location"]).params) if left.is_redirect else path

    async def launch(self, chart=None, user=None, browser=None):
        browser = browser or await self.portal.browser()
        return await browser.open(await self.callback(browser, chart, user))

    def count(self, table):
        return self.portal.counted.number(f"SELECT count(*) FROM {table}")

    def assert_nothing_searched(self, page, why, *, requests=0):
        assert (page.title, page.status >= 400) == ("No PMP search was performed", True), why
        assert why in page.text
        assert [link.get("href") for link in page.main.all("a")] == ["/search"]
        assert self.ehr.url in ancestors(page)
        assert self.count("history_requests") == requests


@asynccontextmanager
async def clinic_in(folder, store_url=None, secret=SECRET, **settings):
    async with mock_ehr() as ehr:
        ehr.secret = secret
        ehrs = {"mercy": ehr.settings, "other": ehr.settings | OTHER}
        async with portal_in(folder, store_url, portal_ehrs=ehrs, **settings) as portal:
            ehr.clock, doctor = portal.clock, await portal.person()
            await fills(portal, doctor, "Sam", "Aspen", (5, 40))
            yield Clinic(portal, ehr, doctor)


@pytest.fixture
async def clinic(tmp_path):
    async with clinic_in(tmp_path) as made:
        yield made


@pytest.fixture
async def clinic_on_each_store(tmp_path, store_url):
    async with clinic_in(tmp_path, store_url) as made:
        yield made


def fill_count(page):
    return sum(node.get("id")[:1] == "f" and node.get("id")[1:].isdecimal() for node in page.main.all("tr", "tbody"))


def ancestors(page):
    return page.response.headers["content-security-policy"].partition("frame-ancestors ")[2].partition(";")[0].split()


def keys_of(page):
    (cookie,) = page.client.cookies.values()
    return LaunchKeys(page.path.split("/")[2], BrowserSecret(cookie))


async def refusal(portal, kind, **fields):
    with pytest.raises(Refused) as refused:
        await portal.does(kind, **fields)
    return refused.value.answer.code


async def test_a_launch_shows_the_report_once_and_counts_as_a_review(clinic_on_each_store, caplog):
    clinic, page = clinic_on_each_store, await clinic_on_each_store.portal.browser()
    caplog.set_level(logging.INFO)
    callback = await clinic.callback(page)
    elsewhere = await clinic.portal.browser()
    clinic.assert_nothing_searched(await elsewhere.open(callback), "in a different browser")
    assert "/token" not in clinic.ehr.paths

    await page.open(callback)
    report = page.response.url
    assert (fill_count(page), clinic.count("reviews"), ancestors(page)) == (2, 1, [clinic.ehr.url])
    assert not page.page.all("nav")
    assert "PMP review complete" in page.text
    assert "covers only prescriptions written through" in page.text
    assert clinic.portal.counted.rows("SELECT account_id, ehr, subject FROM launches") == [
        (clinic.doctor.id, "mercy", "user-17")
    ]
    logged = [record.getMessage() for record in caplog.records if record.name != "uvicorn.access"]  # that is the EHR's
    assert "Patient/" not in "".join(logged)

    assert fill_count(await page.open(report)) == 2
    clinic.assert_nothing_searched(await page.open(callback), "can be used only once", requests=1)
    assert (await elsewhere.open(report)).status == 403
    assert clinic.count("reviews") == 1

    await clinic.portal.does(
        AccountSuspended, account_id=clinic.doctor.id, administrator=ADMINISTRATOR, ground="other", reason="A test."
    )
    assert "session has ended" in (await page.open(report)).text
    clinic.assert_nothing_searched(await page.open(callback), "can be used only once", requests=1)
    clinic.assert_nothing_searched(await clinic.launch(), "No active PMP account", requests=1)


async def test_rule_123_the_workers_hold_a_launch_to_its_user_and_request(clinic_on_each_store):
    clinic, portal = clinic_on_each_store, clinic_on_each_store.portal
    keys, colleague = keys_of(await clinic.launch()), await portal.person()
    own = {"session": session_hash(keys.session.text), "request_id": keys.request_id}
    ordinary = session_hash(await portal.cookie_of(clinic.doctor))
    user = {"requester": clinic.doctor.id}
    search = user | {"is_current_patient": True}
    search["patient"] = {"first_name": "Sam", "last_name": "Brook", "date_of_birth": BORN_ON}
    await portal.does(HistoryRequested, **search, request_id="earlier")
    assert (await portal.does(SessionChecked, **own)).result["rights"] == []
    for kind, fields in [
        (SessionChecked, {"session": own["session"]}),
        (SessionChecked, own | {"request_id": "earlier"}),
        (SessionChecked, own | {"session": ordinary}),
        (HistoryRequested, search | own | {"request_id": "new"}),
        (HistoryRequested, search | own | {"requester": colleague.id}),
        (HistoryPersonChosen, user | own | {"request_id": "earlier", "persons": [1]}),
        (HistoryRequestsListed, user | {"session": own["session"]}),
        (HistoryRequestsListed, user | {"session": ordinary}),
        (HistoryRequestsListed, user | {"session": own["session"], "only": "earlier"}),
    ]:
        assert await refusal(portal, kind, **fields) == "session_over", (kind, fields)
    assert await refusal(portal, HistoryRequested, **search, **own) == "request_exists"

    who = {"ehr": "mercy", "subject": "u", "identifiers": [{"system": "urn:pmp:account", "value": clinic.doctor.id}]}
    new = {"session": session_hash("new"), "request_id": "new"}
    for used in ({"session": own["session"]}, {"request_id": keys.request_id}, {"request_id": "earlier"}):
        assert await refusal(portal, SessionLaunched, **who | new | used) == "launch_used"
    assert await refusal(portal, SessionLaunched, **who | new | {"session": ordinary}) == "session_in_use"

    await portal.does(SessionLaunched, **who, **new)
    first = Sender(portal.site, BrowserSecret.of())
    await first.send(HistoryRequested, search | new)
    await portal.does(SessionEnded, session=new["session"])
    with pytest.raises(Refused, match="session_over"):  # the same message again
        await Sender(portal.site, first.secret, first.form_id).send(HistoryRequested, search | new)


async def test_only_an_active_user_who_treats_gets_a_session(clinic_on_each_store):
    clinic, portal = clinic_on_each_store, clinic_on_each_store.portal
    colleague, delegate = await portal.person(), await portal.person(DELEGATE, supervisor=clinic.doctor)
    for user, why in [
        (practitioner(made_up()), "No active PMP account"),
        (practitioner(clinic.doctor, colleague), "more than one PMP account"),
        (practitioner(await portal.person(OFFICER)), "Only users who treat"),
    ]:
        clinic.assert_nothing_searched(await clinic.launch(user=user), why)
    assert (clinic.count("refused_queries"), clinic.count("sessions")) == (3, 0)

    assert fill_count(await clinic.launch(user=practitioner(delegate))) == 2
    assert portal.counted.rows("SELECT reviewer_id, prescriber_id FROM reviews") == [(delegate.id, clinic.doctor.id)]
    link = {"delegate": delegate.email, "by": "supervisor"}
    await portal.does(DelegateLinked, **link, supervisor=colleague.email)
    clinic.assert_nothing_searched(await clinic.launch(user=practitioner(delegate)), "exactly one", requests=1)
    for supervisor in (colleague, clinic.doctor):
        await portal.does(DelegateUnlinked, **link, supervisor=supervisor.email)
    clinic.assert_nothing_searched(await clinic.launch(user=practitioner(delegate)), "exactly one", requests=1)


async def publish_terms(portal, version, days_ahead=0):
    effective_on = portal.today + timedelta(days=days_ahead)
    text = f"Text {version} <b>"
    await portal.does(
        AccountTermsPublished, version=version, effective_on=effective_on, administrator=ADMINISTRATOR, text=text
    )


async def test_new_terms_are_accepted_inside_the_launch_before_any_patient_data(clinic_on_each_store):
    clinic, portal = clinic_on_each_store, clinic_on_each_store.portal
    delegate = await portal.person(DELEGATE, supervisor=clinic.doctor)
    await publish_terms(portal, "2")
    page = await clinic.launch(user=practitioner(delegate), browser=await clinic.browser())
    assert (page.title, "Text 2 <b>" in page.text) == ("Accept the terms of use", True)
    assert "Aspen" not in page.response.text
    assert clinic.ehr.url in ancestors(page)
    assert (await page.press("Accept and view report")).errors
    assert (clinic.count("history_requests"), clinic.count("refused_queries")) == (0, 0)

    click = page.filled("Accept and view report", {"I have read": True})
    assert fill_count(await page.send(click)) == 2
    assert fill_count(await (await page.send(click)).follow("View report")) == 2  # a double click
    assert portal.counted.rows("SELECT account_id FROM terms_acceptances WHERE version = '2'") == [(delegate.id,)]
    assert portal.counted.rows("SELECT reviewer_id, prescriber_id FROM reviews") == [(delegate.id, clinic.doctor.id)]
    assert (await page.open("/account")).title == "Sign in"
    assert fill_count(await clinic.launch(user=practitioner(delegate))) == 2


async def test_the_back_end_rejects_the_search_of_a_launch_until_the_terms_are_accepted(clinic):
    await publish_terms(clinic.portal, "2")
    keys = keys_of(await clinic.launch())
    launch = {"session": session_hash(keys.session.text), "request_id": keys.request_id}
    user = (await clinic.portal.does(SessionChecked, **launch)).result
    assert (user["terms_to_accept"], user["rights"]) == ("2", [])
    sam = {"last_name": "Aspen", "first_name": "Sam", "date_of_birth": BORN_ON}
    search = {"requester": clinic.doctor.id, "is_current_patient": True, "patient": sam}
    assert await refusal(clinic.portal, HistoryRequested, **search, **launch) == "terms_not_accepted"
    assert clinic.count("history_requests") == 0


async def test_a_launch_never_accepts_a_version_that_it_did_not_show(clinic):
    await publish_terms(clinic.portal, "2", days_ahead=-1)
    page = await clinic.launch()
    await publish_terms(clinic.portal, "3")
    assert "Text 3" in (await page.press("Accept and view report", {"I have read": True})).text
    assert clinic.portal.counted.rows("SELECT version FROM terms_acceptances WHERE version IN ('2', '3')") == []
    assert fill_count(await page.press("Accept and view report", {"I have read": True})) == 2


async def test_each_choice_of_two_open_charts_reaches_its_own_patient_through_any_process(clinic):
    await fills(clinic.portal, clinic.doctor, "Sam", "Brookfield")
    first, second = await clinic.browser(), await clinic.browser()
    callbacks = [await clinic.callback(first, patient("Aspin")), await clinic.callback(second, patient("Brookfeld"))]
    first.client.cookies.update(second.client.cookies)  # both began before the browser had a cookie
    second.client = first.client
    for page, callback in zip((first, second), callbacks, strict=True):
        assert (await page.open(callback)).title == "Select the patient"
    choice = first.response.url
    assert (await first.press("View report")).errors == ["Select a patient."]
    form = first.filled("View report", {"Patient": "Sam Aspen"})
    assert (await second.send(form | {"url": second.path})).status == 400
    await second.open(second.path)
    assert fill_count(await second.press("View report", {"Patient": "Sam Brookfield"})) == 1
    assert [fill_count(await first.send(form)) for _click in range(2)] == [2, 2]
    # Two reports were opened. Each misspelled name counts too, in one row for both sexes, in case it is a new patient.
    assert clinic.count("reviews") == 2 + 2

    await first.open(choice)  # Back
    assert fill_count(await first.follow("View report")) == 2
    await clinic.launch(browser=first)
    assert len(first.client.cookies) == 2


async def test_a_similar_person_is_added_and_nobody_found_is_no_failure(clinic):
    await fills(clinic.portal, clinic.doctor, "Sam", "Aspin")
    page = await clinic.launch()
    marks = {field.get("name"): field.get("value") for field in page.main.all("input")}
    (add,) = [button for button in page.main.all("button") if button.get("form") == "add"]
    form = {"method": "POST", "url": page.path, "data": marks | {add.get("name"): add.get("value")}}
    assert (fill_count(page), fill_count(await page.send(form))) == (2, 3)

    page = await clinic.launch(patient("Zimmermann", born_on="1988-11-30"))
    assert (page.status, page.title) == (200, "No matching patient")
    assert "Sam Zimmermann" in page.text
    assert "will be credited" in page.text


@pytest.mark.core
async def test_the_cookie_opens_no_other_page_and_the_session_ends(clinic):
    page = await clinic.portal.browser()
    left = await page.client.get(clinic.ehr.launch({}, {}), follow_redirects=False)
    (cookie,) = left.headers.get_list("set-cookie")
    assert cookie.startswith("__Host-pmp-launch-")
    assert set(cookie.split("; ")[1:]) == {"Path=/", "SameSite=none", "Secure", "Partitioned", "HttpOnly"}

    report, keys = (await clinic.launch(browser=page)).response.url, keys_of(page)
    for secret in (keys.cookie, keys.session):
        for path in ("/search", "/account", f"/requests/{keys.request_id}"):
            page.client.cookies.set("__Host-pmp-portal", secret.text, domain=report.host)
            assert ((await page.open(path)).path, ancestors(page)) == ("/sign-in", ["'none'"])

    clinic.portal.broker.is_away = True
    assert ((await page.open(report)).status, fill_count(page)) == (503, 0)
    clinic.assert_nothing_searched(await clinic.launch(), "temporarily unavailable", requests=1)
    clinic.portal.broker.is_away = False
    late = await clinic.callback(page)
    clinic.portal.clock.later(minutes=16)
    assert "session has ended" in (await page.open(report)).text
    clinic.assert_nothing_searched(await page.open(late), "has expired", requests=1)


async def test_a_chart_that_lacks_something_is_not_searched(clinic):
    for chart, user, why in [
        (patient("Aspen", born_on="1950"), None, "date of birth"),
        (patient("Aspen", born_on="1950-01"), None, "date of birth"),
        (patient("Aspen", born_on="2999-01-01"), None, "date of birth"),
        (patient(), None, "first or last name"),
        (None, practitioner(), "does not include an NPI"),
        (patient("Aspen") | {"id": "another"}, None, "not the one"),
        (patient("Aspen") | {"resourceType": "RelatedPerson"}, None, "not the one"),
        (patient("Aspen") | {"text": "x" * 256 * 1024}, None, "256 KiB"),
    ]:
        clinic.assert_nothing_searched(await clinic.launch(chart, user), why)


async def test_no_report_follows_from_a_wrong_answer_of_the_ehr(clinic, monkeypatch):
    ehr, page = clinic.ehr, await clinic.portal.browser()
    async with mock_ehr() as stranger:
        for what, changed, why in [
            ("error", "invalid_scope", "returned invalid_scope"),
            ("error", "call 555-0100", "did not authorize your sign-in"),
            ("signing_key", key("another"), "not signed with RS256"),
            ("claims", {"aud": "another"}, "Check aud"),
            ("claims", {"aud": "another", "azp": "pmp"}, "Check aud"),
            ("claims", {"iss": ehr.url}, "Check iss"),
            ("claims", {"nonce": "another"}, "Check nonce"),
            ("claims", {"nonce": None}, "Check nonce"),
            ("claims", {"exp": 1}, "Check exp"),
            ("claims", {"sub": None}, "Check sub"),
            ("claims", {"fhirUser": f"{stranger.fhir_url}/Practitioner/u1"}, "fhirUser"),
            ("claims", {"fhirUser": f"{ehr.fhir_url}2/Practitioner/u1"}, "fhirUser"),
            ("claims", {"fhirUser": "Practitioner/.."}, "fhirUser"),
            ("claims", {"fhirUser": "Patient/p1"}, "fhirUser"),
            ("tokens", {"patient": None}, "no usable patient"),
            ("tokens", {"patient": "../Practitioner/u1"}, "no usable patient"),
            ("tokens", {"id_token": "no token"}, "not signed with RS256"),
            ("answers", {"/token": Response(status_code=401)}, "status 401"),
            ("answers", {"/token": RedirectResponse(f"{stranger.url}/token")}, "status 307"),
            ("answers", {"/keys": Response("<html>")}, "no usable JSON"),
            ("configuration", {"authorization_endpoint": "/authorize"}, "does not use HTTPS"),
        ]:
            ehr.behave()
            setattr(ehr, what, changed)
            clinic.assert_nothing_searched(await clinic.launch(browser=page), why)
            assert "call 555" not in page.text
        ehr.behave()
        clinic.assert_nothing_searched(await page.open(f"/launch?iss={stranger.fhir_url}&launch=1"), "not been set up")
        assert stranger.paths == []
    clinic.assert_nothing_searched(await page.open(f"/launch?iss={ehr.fhir_url}"), "did not specify which patient")
    callback = await clinic.callback(page)
    clinic.assert_nothing_searched(await page.open(f"{callback}0"), "different browser")
    assert "different browser" in (await page.open(callback.replace("/back/mercy", "/back/other"))).text
    assert ancestors(page) == OTHER["frame_origins"]

    async def never_ending():
        yield b"{"
        await asyncio.Event().wait()

    monkeypatch.setattr(ehr_client, "_SECONDS_MAX", 0.05)
    ehr.answers = {"/fhir/.well-known/smart-configuration": StreamingResponse(never_ending())}
    clinic.assert_nothing_searched(await page.open(callback), "did not arrive")
    assert "session.launched" not in clinic.portal.broker.kinds


async def test_a_public_client_an_absolute_user_and_keys_at_the_issuer_work(tmp_path):
    async with clinic_in(tmp_path, secret="") as clinic:
        clinic.ehr.configuration = {"jwks_uri": None}
        clinic.ehr.claims = {"fhirUser": lambda launch: f"{clinic.ehr.fhir_url}/Practitioner/u{launch}", "aud": ["pmp"]}
        assert fill_count(await clinic.launch(patient("Willow", "Aspen"))) == 2


@pytest.mark.parametrize("is_callback", [False, True])
async def test_a_flood_of_launches_stops_before_the_ehr_and_leaves_the_sign_in_open(tmp_path, is_callback):
    async with clinic_in(tmp_path, portal_forms_per_minute=1) as clinic:
        page = await clinic.portal.browser()
        path = await clinic.callback(page) if is_callback else clinic.ehr.launch({}, {})
        clinic.ehr.answers = {"/token": Response(status_code=400)}
        for _ in range(100):
            calls = len(clinic.ehr.paths)
            if (await page.client.get(path, follow_redirects=False)).status_code == 429:
                break
        assert len(clinic.ehr.paths) == calls
        await (await page.open("/sign-in")).press("Sign in")
        assert page.status == 422


async def test_launches_that_succeed_do_not_count_against_a_hospital(tmp_path):
    async with clinic_in(tmp_path, portal_forms_per_minute=1) as clinic:
        assert [fill_count(await clinic.launch()) for _ in range(15)] == [2] * 15


async def test_the_audit_entries_of_a_launch_lead_to_its_address(clinic):
    last = clinic.portal.counted.number("SELECT max(no) FROM audit")
    with capture_logs() as lines:
        await clinic.launch()
    entries = clinic.portal.counted.rows("SELECT act, message_id FROM audit WHERE no > ?", last)
    addresses = {line["message_id"]: line["where"] for line in lines if line["event"] == "portal_request"}
    found = {act: addresses[message_id] for act, message_id in entries}
    assert found == dict.fromkeys(("session.launched", "history.requested"), "127.0.0.1")
    assert [line["account"] for line in lines if line["event"] == "portal_sign_in"] == [clinic.doctor.id]


async def test_without_an_ehr_there_is_no_launch(portal):
    assert (await (await portal.browser()).open("/launch?launch=1")).status == 404


@pytest.mark.parametrize("ehrs", [{}, {"mercy": MERCY}])
def test_the_portal_may_send_a_launch_only_if_an_ehr_is_set(site, pmp, monkeypatch, ehrs):
    monkeypatch.setenv("PMP_PORTAL_EHRS", json.dumps(ehrs))
    local = with_portal(load_settings(), is_private=True)
    for kinds in (json.loads(pmp("portal", "--kinds")[1]), local.publishers["pmp-portal"]):
        assert ("session.launched" in kinds) == bool(ehrs)


@pytest.mark.parametrize(
    ("ehrs", "why"),
    [
        ({"mercy": MERCY | {"fhir_url": "http://fhir.example.org"}}, "https://"),
        ({"mercy": MERCY | {"issuer": "http://localhost.example.org"}}, "https://"),
        ({"mercy": MERCY | {"frame_origins": ["*"]}}, "origin"),
        ({"mercy": MERCY | {"frame_origins": ["https://ehr.example.org/chart"]}}, "origin"),
        ({"St. Mary": MERCY}, "names"),
        ({"mercy": MERCY, "grace": MERCY}, "twice"),
    ],
)
def test_unsafe_settings_are_refused(ehrs, why):
    with pytest.raises(Misconfigured, match=why):
        load_settings(portal_ehrs=ehrs)


def test_the_client_secret_is_not_shown():
    settings = load_settings(portal_ehrs={"mercy": MERCY | {"client_secret": SECRET}})
    assert SECRET not in format_value("portal_ehrs", settings.portal_ehrs) + repr(settings)


@pytest.mark.parametrize("secret", ["ab+cd/ef==", "100%25 & more"])
async def test_a_secret_with_special_characters_works_however_the_server_expects_it(tmp_path, secret):
    async with clinic_in(tmp_path, secret=secret) as clinic:
        for expected_method, listed_methods, request_count in [
            ("post", ["client_secret_basic", "client_secret_post"], 1),
            ("basic", None, 1),
            ("encoded_basic", ["client_secret_basic"], 2),
            ("basic", ["client_secret_basic", "client_secret_post"], 2),
        ]:
            clinic.ehr.paths.clear()
            clinic.ehr.client_authentication = expected_method
            clinic.ehr.configuration = {"token_endpoint_auth_methods_supported": listed_methods}
            assert fill_count(await clinic.launch()) == 2
            assert clinic.ehr.paths.count("/token") == request_count


async def test_a_launch_names_its_client_and_follows_an_announced_issuer(clinic):
    clinic.ehr.configuration = {"issuer": f"{clinic.ehr.url}/new"}
    assert fill_count(await clinic.launch()) == 2
    clinic.ehr.claims = {"iss": f"{clinic.ehr.url}/new"}
    assert fill_count(await clinic.launch()) == 2
    assert clinic.ehr.headers_by_path["/fhir/.well-known/smart-configuration"]["Epic-Client-ID"] == "pmp"


async def test_a_failed_launch_logs_its_cause_without_tokens_or_patient_data(clinic, monkeypatch):
    log = Mock()
    monkeypatch.setattr(launch_routes, "log", log)
    forbidden = {"Patient": JSONResponse({"error": "Sam Aspen"}, 403)}
    used_code = JSONResponse({"error": "invalid_grant", "error_description": "Sam Aspen"}, 400)
    v2_scopes = "launch openid fhirUser patient/Patient.rs user/*.rs"
    for behavior, cause in [
        (
            {"tokens": {"scope": "launch openid fhirUser"}, "answers": forbidden},
            "scopes: patient/Patient.read, user/Practitioner.read.",
        ),
        (
            {"tokens": {"scope": "launch patient/*.read user/*.read Aspen", "id_token": None}},
            "scopes: openid, fhirUser.",
        ),
        ({"tokens": {"scope": v2_scopes}, "answers": forbidden}, "status 403."),
        ({"secret": "another"}, "invalid_client"),
        ({"answers": {"/token": used_code}}, "invalid_grant"),
        ({"answers": {"/token": JSONResponse({"error": ["Aspen"]}, 400)}}, "status 400."),
        ({"claims": {"iss": "https://login.example.org/new"}}, "issuer is https://login.example.org/new,"),
        ({"claims": {"iss": "https://login.example.org/?patient=Aspen"}}, "not a plain URL"),
        ({"claims": {"iss": None}}, "issuer is missing"),
    ]:
        clinic.ehr.behave()
        vars(clinic.ehr).update({"secret": SECRET} | behavior)
        clinic.assert_nothing_searched(await clinic.launch(), cause)
        reason = log.warning.call_args.kwargs["reason"]
        assert cause in reason
        assert ("did not grant" in reason) == cause.startswith("scopes")
        assert [text for text in ("Aspen", "access-", "eyJ", SECRET) if text in reason] == []


@pytest.mark.parametrize("last_name", ["Aspen", "Larch"], ids=["report", "no fills"])
async def test_the_chart_and_the_search_warn_of_a_rejected_record(clinic, last_name):
    own = await pharmacy(clinic.portal, email=(contact := await clinic.portal.person("Pharmacist")).email)
    uploader, doctor = await clinic.portal.browser(contact), await clinic.portal.browser(clinic.doctor)
    person = {"PAT07": last_name.upper(), "PAT08": "SAM", "PAT18": f"{BORN_ON:%Y%m%d}"}
    for transaction, payment_type, is_expected in [("1", "", True), ("2", "01", False)]:
        await upload(uploader, own.file(transaction, own.record("7", DSP16=payment_type, **person)))
        await clinic.portal.catch_up()
        await doctor.open("/search")
        for page in (await doctor.press("Search", asking("Sam", last_name)), await clinic.launch(patient(last_name))):
            assert ("has not been accepted" in page.text) == is_expected
