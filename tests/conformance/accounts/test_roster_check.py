"""Rule 8: the check of an agency's roster follows people, whatever their address is and however they got their account."""

from datetime import date, timedelta

import pytest

from handlers.outcomes import DONE
from messages.account import (
    AccountChangeDecided,
    AccountDeactivated,
    AccountEligibilityKept,
    AccountEmailChangeConfirmed,
    AccountEmailChangeRequested,
    AccountProfileChanged,
    AccountRoleRequested,
)
from messages.answer_sealing import make_key, open_sealed, public_part
from messages.import_ import ImportAccounts, ImportedAccount
from messages.list import ListPage, ListRequested
from messages.registration import Applicant
from store.registration import agencies
from tests.helpers.account_life import ELIGIBILITY, account, listed, rows_of, secret_link, suspension
from tests.helpers.databases import change
from tests.helpers.histories import SearchOffice
from tests.helpers.people import OFFICER
from tests.unit.handlers.bench import (
    DOCUMENTS,
    HandlerBench,
    agency_list,
    document_judged,
    document_received,
    example_programme,
)

NOT_ON_ROSTER = 30
BY = {"administrator": "a@example.org"}


def address(name):
    return f"{name.lower()}@police.example.org"


@pytest.fixture
async def bench(store):
    return HandlerBench(store, example_programme())


async def import_user(bench, name="JO", *, role=OFFICER, agency=" example  POLICE", email=None):
    row = ImportedAccount(
        account_id=name, email=address(email or name), role=role, state="active", approved_on=date(2019, 3, 4),
        first_name="Sam", last_name="Sample", phone="860-555-0100", agency_name=agency, badge_number="1",
    )  # fmt: skip
    assert (await bench.send(ImportAccounts(rows=(row,)))).result["refused"] == []


async def send_roster(bench, *names, agency="Example Police"):
    bench.now += timedelta(days=1)
    await bench.send(agency_list(address("chief"), *map(address, names), agency=agency, sent_on=bench.today))


async def move(bench, name, account_id="JO"):
    await bench.send(AccountEmailChangeRequested(account_id=account_id, new_email=address(name).title()))
    change_id, secret = secret_link(bench)
    await bench.send(AccountEmailChangeConfirmed(change_id=change_id, token=bench.seal(secret)))
    assert (await account(bench, account_id)).email.lower() == address(name)


async def keep(bench, account_id="JO"):
    return await bench.send(AccountEligibilityKept(account_id=account_id, **BY))


async def close(bench, account_id="JO"):
    await bench.send(AccountDeactivated(account_id=account_id, ground="other", reason="Left.", **BY))
    assert (await account(bench, account_id)).state == "deactivated"


async def tasks(bench):
    """Return the accounts that have a task. The page of Jo's account must agree."""
    account_ids = [entry.reference for entry in (await rows_of(bench, NOT_ON_ROSTER)).entries]
    key = make_key()
    request = ListRequested(list="accounts", only="JO", answer_key=public_part(key), **BY)
    reply = await SearchOffice(bench.store, bench.programme, bench.now).send(request)
    (page,) = ListPage.model_validate_json(open_sealed(reply.result["sealed"], key)).items
    assert (page.delisted_by is not None) == ("JO" in account_ids)
    return account_ids


async def test_an_imported_officer_has_a_task_while_the_agency_s_roster_omits_them(bench):
    await import_user(bench)
    await import_user(bench, "MAX")
    await send_roster(bench, agency="Other Police")
    assert await tasks(bench) == []
    await send_roster(bench, "max")
    assert await listed(bench, NOT_ON_ROSTER) == ["JO: not on the roster dated June 17, 2026 (Example Police)"]
    assert await tasks(bench) == ["JO"]
    assert (await account(bench, "JO")).state == "active"
    await send_roster(bench, "max", "jo")
    assert await tasks(bench) == []


async def test_a_role_that_needs_no_roster_has_a_task_only_after_it_was_dropped(bench):
    await import_user(bench, role="Medical Marijuana Registry")
    await send_roster(bench)
    assert await tasks(bench) == []
    await send_roster(bench, "jo")
    await send_roster(bench)
    assert await tasks(bench) == ["JO"]


async def test_an_officer_whose_agency_is_spelled_differently_is_followed_by_address(bench):
    await import_user(bench, agency="Example PD")
    await send_roster(bench, "jo")
    await move(bench, "second")
    assert await tasks(bench) == []
    await send_roster(bench)
    assert await tasks(bench) == ["JO"]


@pytest.mark.parametrize(("agency", "omitted"), [("Example Police Dept.", ["JO"]), ("Other PD", [])])
async def test_a_listed_colleague_shows_which_roster_omits_an_officer_unless_she_has_moved(bench, agency, omitted):
    for name in ("JO", "MAX"):
        await import_user(bench, name, agency=agency)
    await import_user(bench, "KIM", agency="Example Fire Marshal")
    await send_roster(bench, "max")
    assert await tasks(bench) == omitted
    if omitted:
        await keep(bench)
        assert await tasks(bench) == []
        await send_roster(bench, "max")
        assert await tasks(bench) == ["JO"]


@pytest.mark.parametrize(
    ("agency", "roster", "omitted"),
    [
        ("Avon PD", "Avon Police Department", ["JO"]),
        ("Avon P.D.", "Town of Avon Police", ["JO"]),
        ("New Haven Police", "New Britain Police", []),
        ("State Police Troop A", "State Police Troop B", []),
        ("Avon Police", "Avon Fire Marshal", []),
    ],
)
async def test_a_colleague_s_transfer_puts_nobody_off_another_agency_s_roster(bench, agency, roster, omitted):
    for name in ("JO", "MAX"):
        await import_user(bench, name, agency=agency)
    await send_roster(bench, "max", agency=roster)
    assert await tasks(bench) == omitted


@pytest.mark.parametrize("spelling", ["St. Mary’s Sheriff", "ST MARYS SHERIFF", "St. Mary's - Sheriff"])
async def test_punctuation_makes_no_second_agency(bench, spelling):
    await import_user(bench)
    await send_roster(bench, "jo", agency="St. Mary's Sheriff")
    as_new = agency_list(agency=spelling, sent_on=bench.today).model_copy(update={"is_new": True})
    assert (await bench.send(as_new)).code == "agency_exists"
    assert await bench.store.read(lambda tx: agencies.is_listed(tx, spelling, address("jo")))
    await send_roster(bench, agency=spelling)
    assert await tasks(bench) == ["JO"]
    await keep(bench)
    assert await tasks(bench) == []


async def test_a_roster_also_replaces_one_that_an_earlier_release_stored_with_other_punctuation(bench):
    await import_user(bench)
    await send_roster(bench, "jo", agency="Twin")
    for table in ("agency_lists", "agency_persons"):
        await change(bench.store, f"UPDATE {table} SET agency_key = 'example-police'")
    await send_roster(bench, "max", agency="Twin")
    for table in ("agency_lists", "agency_persons"):
        await change(bench.store, f"UPDATE {table} SET agency_key = 'example police' WHERE agency_key = 'twin'")
    await send_roster(bench, "max")
    assert await tasks(bench) == ["JO"]


async def test_only_a_newer_roster_of_the_last_agency_reopens_a_decision(bench):
    await import_user(bench)
    for agency in ("Example Police", "Other Police"):
        await send_roster(bench, "jo", agency=agency)
        await send_roster(bench, agency=agency)
    await keep(bench)
    await bench.send(agency_list(address("max"), agency="Other Police", sent_on=bench.today))
    await send_roster(bench)
    assert await tasks(bench) == []
    await send_roster(bench, agency="Other Police")
    assert await listed(bench, NOT_ON_ROSTER) == ["JO: not on the roster dated June 21, 2026 (Other Police)"]


@pytest.mark.parametrize("agency", ["Example Police", "Example PD"])
async def test_a_drop_by_the_own_agency_needs_a_decision_whatever_another_lists(bench, agency):
    await import_user(bench, agency=agency)
    await send_roster(bench, "jo")
    await send_roster(bench, "jo", agency="Other Police")
    await send_roster(bench, agency="Other Police")
    assert await tasks(bench) == []
    await move(bench, "second")
    await send_roster(bench, "second", agency="Other Police")
    await send_roster(bench)
    task = "JO: not on the roster dated June 20, 2026 (Example Police), but listed by Other Police"
    assert (await tasks(bench), await listed(bench, NOT_ON_ROSTER)) == (["JO"], [task])


@pytest.mark.parametrize("ending", ["leaves the new agency", "returns and leaves again"])
async def test_a_confirmed_transfer_holds_while_the_new_agency_lists_the_officer(bench, ending):
    await import_user(bench)
    await send_roster(bench, "jo")
    await send_roster(bench)
    await send_roster(bench, "jo", agency="Other Police")
    assert await keep(bench) == DONE
    await send_roster(bench)
    await send_roster(bench, "jo", agency="Other Police")
    assert await tasks(bench) == []
    if ending == "leaves the new agency":
        await send_roster(bench, "jo", agency="Third Police")
        await send_roster(bench, agency="Other Police")
    else:
        await send_roster(bench, "jo")
        await send_roster(bench)
    assert await tasks(bench) == ["JO"]


async def test_a_decision_before_another_roster_confirms_no_transfer(bench):
    await import_user(bench)
    await send_roster(bench, "jo")
    await send_roster(bench)
    await keep(bench)
    await send_roster(bench, "jo", agency="Other Police")
    assert await tasks(bench) == []
    await send_roster(bench)
    assert await tasks(bench) == ["JO"]


@pytest.mark.parametrize(("days_to_go_live", "ending"), [(None, "kept"), (-100, "listed"), (20, "closed")])
async def test_an_imported_officer_without_a_roster_is_a_task_after_30_days(bench, days_to_go_live, ending):
    if days_to_go_live:
        bench.programme = example_programme(begins_on=bench.today + timedelta(days=days_to_go_live))
    await import_user(bench)
    await import_user(bench, "MAX", role="Medical Marijuana Registry")
    bench.now += timedelta(days=max(days_to_go_live or 0, 0) + 29)
    assert await tasks(bench) == []
    bench.now += timedelta(days=1)
    assert await tasks(bench) == ["JO"]
    await {"kept": keep, "closed": close, "listed": lambda bench: send_roster(bench, "jo", agency="EPD")}[ending](bench)
    assert await tasks(bench) == []


@pytest.mark.parametrize("agency", ["Example Police", "Example PD"])
async def test_a_decision_without_a_roster_is_no_answer_to_the_first_one(bench, agency):
    for name in ("JO", "MAX"):
        await import_user(bench, name, agency=agency)
    bench.now += timedelta(days=30)
    for name in ("JO", "MAX"):
        assert await keep(bench, name) == DONE
    assert await bench.store.read(lambda tx: agencies.load_listing_keys(tx, "JO")) == set()
    await send_roster(bench, "max")
    assert await tasks(bench) == ["JO"]
    await keep(bench)
    assert await tasks(bench) == []
    await send_roster(bench)
    assert await tasks(bench) == ["JO", "MAX"]


@pytest.mark.parametrize("listed_as", ["jo", "second", "third"])
async def test_any_of_an_officer_s_addresses_counts_until_the_roster_drops_it(bench, listed_as):
    await import_user(bench)
    await send_roster(bench, "jo")
    await move(bench, "second")
    await move(bench, "third")
    await send_roster(bench, listed_as)
    assert await tasks(bench) == []
    assert (await keep(bench)).code == "nothing_to_look_at"
    await send_roster(bench)
    assert await tasks(bench) == ["JO"]


@pytest.mark.parametrize("was_listed", [True, False])
async def test_a_decision_ends_the_task_until_the_next_roster_and_a_new_address_changes_nothing(bench, was_listed):
    await import_user(bench)
    if was_listed:
        await send_roster(bench, "jo")
    await send_roster(bench)
    await move(bench, "second")
    assert await tasks(bench) == ["JO"]
    assert await keep(bench) == DONE
    await move(bench, "third")
    assert await tasks(bench) == []
    assert (await keep(bench)).code == "nothing_to_look_at"
    await send_roster(bench)
    assert await tasks(bench) == ["JO"]
    await send_roster(bench, "third")
    await bench.send(suspension("JO"))
    await send_roster(bench)
    assert await tasks(bench) == ["JO"]


async def test_an_earlier_release_s_decision_for_the_present_address_still_counts(bench):
    await import_user(bench)
    await send_roster(bench, "jo")
    await move(bench, "second")
    await send_roster(bench, "second")
    await send_roster(bench)
    await keep(bench)
    await change(bench.store, f"UPDATE agency_persons SET kept_on = NULL WHERE email_key = '{address('jo')}'")
    assert await tasks(bench) == []


async def test_a_former_address_that_has_passed_to_a_colleague_does_not_count(bench):
    await import_user(bench)
    await move(bench, "second")
    await import_user(bench, "MAX", email="jo")
    await send_roster(bench, "jo")
    assert await tasks(bench) == ["JO"]
    await close(bench, "MAX")
    assert await tasks(bench) == ["JO"]


async def test_a_decision_about_an_address_s_previous_holder_does_not_count(bench):
    await import_user(bench)
    await import_user(bench, "MAX")
    await send_roster(bench)
    await keep(bench, "MAX")
    await close(bench, "MAX")
    await move(bench, "max")
    assert await tasks(bench) == ["JO"]
    await keep(bench)
    assert await tasks(bench) == []


async def test_closing_an_account_ends_its_own_tasks_only(bench):
    await import_user(bench)
    await send_roster(bench)
    await bench.send(AccountProfileChanged(account_id="JO", employment="retired"))
    await close(bench)
    assert (await tasks(bench), await listed(bench, ELIGIBILITY)) == ([], [])
    await import_user(bench, "MAX", email="jo")
    assert (await keep(bench, "JO")).code == "nothing_to_look_at"
    assert await tasks(bench) == ["MAX"]


async def test_an_approved_role_outside_the_agency_ends_the_task(bench):
    await import_user(bench)
    await send_roster(bench, "jo")
    await send_roster(bench)
    form = Applicant(
        first_name="Sam", last_name="Sample", date_of_birth=date(1980, 1, 31), phone="860-555-0100",
        license_number="L.1", employer_name="Clinic", employer_address="1 Main St",
    )  # fmt: skip
    await bench.send(AccountRoleRequested(account_id="JO", change_id="C-1", role="Pharmacist", applicant=form))
    for document in DOCUMENTS:
        await bench.send(document_received("JO", document))
        await bench.send(document_judged("JO", document))
    assert await tasks(bench) == ["JO"]
    assert await bench.send(AccountChangeDecided(account_id="JO", change_id="C-1", decision="approve", **BY)) == DONE
    assert await tasks(bench) == []
