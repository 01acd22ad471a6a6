"""Requests as health record systems send them find the right patient and the right user."""

import gzip
import json

import pytest

from frontends.portal.sending import Refused
from handlers.program.roles import standard_roles
from messages.history import HistoryRequested
from messages.review import ReviewCaseOpened
from messages.values.identifier_systems import ACCOUNT, DEA, NPI
from store.accounts import accounts, credentials
from tests.fhir.profiles import resources
from tests.helpers.people import open_account
from tests.portal.people import DELEGATE, OFFICER

HISTORY, LINK = "pdmp-history-data", "pdmp-history-link"


def name(family, *given, **more):
    return ({"family": family} if family else {}) | ({"given": given} if given else {}) | more


def result(answer):
    """Return the first parameter's name, or else the type of the first issue."""
    first = answer["parameter"][0]
    return first["resource"]["issue"][0]["code"] if first["name"] == "outcome" else first["name"]


def licensed(number):
    return {
        "type": {"coding": [{"system": "http://terminology.hl7.org/CodeSystem/v2-0203", "code": "SL"}]},
        "value": number,
    }


def last_asker(ehr):
    return ehr.portal.counted.rows("SELECT requester_id FROM history_requests ORDER BY no DESC LIMIT 1")[0][0]


async def test_names_and_addresses_count_by_use_and_period(ehr):
    await ehr.fill(patient={"middle_name": "LEE"})
    await ehr.fill(patient={"last_name": "MAPLE", "first_name": "MARY ANN"})
    robin, home, away = name("Example", "Robin"), {"postalCode": "06103-1234"}, {"postalCode": "06511"}
    for patient, expected in (
        ({"name": [name("Quince", "Robin", use="maiden"), robin | {"use": "usual"}]}, HISTORY),
        ({"name": [name("Quince", "Robin", use="official"), name("Example", use="maiden")]}, HISTORY),
        ({"name": [name("Example", "Roberta"), name("", "Robin", use="nickname")]}, HISTORY),
        ({"name": [{"text": "R. Example"}, name("x" * 99, "Robin"), name("-"), name("Example", "Robin", None)]}, HISTORY),
        ({"name": [name("Maple", "Mary", "Ann")]}, HISTORY),
        ({"name": [name("Example", "Robin", "B"), robin | {"use": "usual"}]}, LINK),
        ({"name": [robin, name("Maple", "Mary Ann", use="old")]}, LINK),
        ({"name": [name("Zweig", "Olga"), robin | {"use": "anonymous"}]}, "informational"),
        ({"address": [away | {"use": "old"}, away | {"use": "work"}, {"postalCode": 6511}, home]}, HISTORY),
        ({"address": [away | {"use": "home", "period": {"end": "2019"}}, home]}, HISTORY),
        ({"address": [away | {"period": {"start": "2999-01"}}]}, HISTORY),
        ({"address": [away | {"period": {"start": "2001"}}, home | {"period": {"start": "2019-05-01T08:00:00Z"}}]}, HISTORY),
        ({"address": [away | {"use": "home"}]}, LINK),
    ):  # fmt: skip
        assert result(await ehr.ask(**patient)) == expected, patient
    (first,) = ehr.portal.counted.rows("SELECT criteria, other_names FROM history_requests ORDER BY no LIMIT 1")
    criteria, other_names = map(json.loads, first)
    assert (criteria["last_name"], other_names[0]["last_name"]) == ("Example", "Quince")


async def test_rule_96_an_investigator_asks_for_one_name(ehr):
    officer = await ehr.portal.person(OFFICER)
    await ehr.portal.does(ReviewCaseOpened, account_id=officer.id, case_number="C-1")
    robin = {"last_name": "Example", "first_name": "Robin"}
    with pytest.raises(Refused) as refused:
        await ehr.portal.does(
            HistoryRequested, request_id="r", requester=officer.id, case_number="C-1",
            patient=robin | {"date_of_birth": "1980-01-01"}, other_names=[robin | {"last_name": "Maple"}],
        )  # fmt: skip
    assert refused.value.answer.field == "other_names"


@pytest.mark.long
async def test_an_unsure_match_is_chosen_in_the_portal(ehr):
    await ehr.fill()
    moved = {"address": [{"postalCode": "06511"}]}
    answer = await ehr.ask(**moved)
    link = answer["parameter"][0]["valueUrl"]
    assert "oxycodone" not in str(answer).lower()
    assert (await (await ehr.portal.browser(await ehr.portal.person())).open(link)).status == 404
    browser = await ehr.portal.browser()
    await browser.open(link)
    await browser.press("Sign in", {"Email address": ehr.doctor.email, "Password": ehr.doctor.password})
    assert "Oxycodone" in (await browser.press("View report", {"Patient": "Robin"})).text

    ehr.has_portal = False
    answer = await ehr.ask(**moved)
    assert result(answer) == "multiple-matches"
    assert ("list-persons" in str(answer), "link" in str(answer)) == (True, False)


async def test_a_maiden_name_at_a_former_address_is_not_left_out(ehr):
    await ehr.fill()
    await ehr.fill(patient={"last_name": "QUINCE", "address": "9 FAR RD", "zip": "06810"})
    names = [name("Example", "Robin"), name("Quince", "Robin", use="maiden")]
    answer = await ehr.ask(name=names, address=[{"postalCode": "06103"}])
    assert result(answer) == LINK
    assert "request each separately" in str(answer)


@pytest.mark.long
async def test_rule_94_each_treating_role_is_found_by_each_number_that_its_form_requires(ehr):
    written = {
        "npi": lambda value: {"system": "urn:oid:2.16.840.1.113883.4.6", "value": value},
        "dea_number": lambda value: {"system": "urn:oid:2.16.840.1.113883.4.814", "value": value.lower()},
        "institution_dea_number": lambda value: {"system": DEA, "value": f"{value}-R12"},
        "license_number": licensed,
        "csp_number": licensed,
    }
    treating = [one for one in standard_roles() if one.history in ("treating", "animals")]
    by_form = {(one.fields, one.history, one.supervisor): one for one in treating}
    assert len(by_form) >= 8
    strange = {"system": NPI, "value": "1777777776"}
    for role in by_form.values():
        suffix = {"institution_dea_suffix": "R12"} if "institution_dea_number" in role.fields else {}
        person = await ehr.portal.person(role.name, supervisor=ehr.doctor if role.supervisor else None, **suffix)
        numbers = [written[field](person.form[field]) for field in written if field in role.fields]
        for number in numbers or [{"system": ACCOUNT, "value": person.id}]:
            user = {"identifier": [strange, number], "name": [name(person.form["last_name"].upper())]}
            answer = await (ehr.ask(more={"delegate-practitioner": user}) if role.supervisor else ehr.ask(user))
            assert (result(answer), last_asker(ehr)) == ("informational", person.id), (role.name, number)


async def test_rule_94_identifiers_must_name_one_person(ehr):
    store, form = ehr.portal.store, ehr.doctor.form
    pat = await ehr.portal.person("Pharmacist", last_name="Oak", license_number="PCT.0012345")
    await ehr.portal.person(DELEGATE, supervisor=ehr.doctor, last_name="Elm", license_number="PCT.0012345")
    await open_account(
        store, "RAE", "Medical Resident with Prescriptive Authority", institution="AH4444446", suffix="R12"
    )
    await open_account(store, "GONE", npi="1555555550")
    gone = await store.read(lambda tx: accounts.get(tx, "GONE"))
    await store.write(lambda tx: accounts.set_state(tx, gone, "revoked"))
    npi, oak = {"system": NPI, "value": form["npi"]}, licensed("pct 0012345")

    async def asked(*identifiers, family="Oak"):
        answer = await ehr.ask({"identifier": identifiers, "name": [name(family)]})
        return last_asker(ehr) if result(answer) == "informational" else str([*resources(answer)][-1]["issue"])

    assert await asked(oak) == pat.id
    await ehr.ask(
        {"qualification": [{"identifier": [licensed(form["license_number"])]}], "name": [name(form["last_name"])]}
    )
    assert last_asker(ehr) == ehr.doctor.id
    assert "not have an active account" in await asked(oak, family="Oakes")
    for hospital in ("AH4444446", "AH4444446-R13"):
        assert "not have an active account" in await asked({"system": DEA, "value": hospital})
    for other in (oak, {"system": DEA, "value": "AH4444446 R12"}, {"system": ACCOUNT, "value": pat.id},
                  {"system": NPI, "value": "1555555550"}):  # fmt: skip
        assert "different people" in await asked(npi, other)
    for ended in ({"use": "old"}, {"period": {"end": "2022-06-30"}}):  # Only a suffix passes to somebody else.
        assert await asked(npi | ended, {"system": DEA, "value": "AH4444446-R12", **ended}) == ehr.doctor.id
    await store.write(lambda tx: credentials.set_number(tx, ehr.doctor.id, "dea", "AS1234563"))
    assert "not have an active account" in await asked({"system": DEA, "value": form["dea_number"]})
    await open_account(store, "EVE", npi=form["npi"])
    assert "More than one account" in await asked(npi, {"system": DEA, "value": "AS1234563"})
    assert await asked(npi, {"system": ACCOUNT, "value": ehr.doctor.id}) == ehr.doctor.id


async def test_the_status_tells_a_program_what_to_do(ehr, monkeypatch):
    body, packed = ehr.question(), {"content-encoding": "gzip"}
    for sent, headers, status in (
        (gzip.compress(body), packed, 200),
        (b"\xef\xbb\xbf" + body, {}, 200),
        (gzip.compress(body)[:-9], packed, 400),
        (gzip.compress(b" " * 10**7), packed, 400),
        (body, {"content-encoding": "br"}, 415),
        (b'<?xml version="1.0"?><Parameters/>', {"content-type": "application/fhir+xml"}, 415),
    ):
        assert (await ehr.post(sent, **headers)).status_code == status, headers
    monkeypatch.setitem(vars(ehr.portal.processor.programme.policy), "history_searches_max", 2)
    (issue,) = (await ehr.ask())["parameter"][0]["resource"]["issue"]
    assert (issue["code"], issue["details"]["coding"][0]["code"]) == ("throttled", "error")
