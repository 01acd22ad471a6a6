"""Misconduct cases: the administrators get an email at once, and no email contains the report."""

from datetime import timedelta

from handlers.outcomes import DONE, Done
from handlers.rights.conduct_cases import open_automatic_case
from messages.conduct import ConductReported
from messages.envelope import Envelope
from store.contract import Transaction
from store.help_desk import conduct
from tests.helpers.contexts import handler_context
from tests.helpers.help_desk import conduct_acts, reported
from tests.unit.handlers.bench import HandlerBench

ACTS = conduct_acts()


async def test_rule_25_every_administrator_gets_a_mail_about_a_report(bench: HandlerBench) -> None:
    """It names the case and the kind. The sender gets the reference."""
    assert await bench.send(reported()) == Done({"reference": "C2026-000001"})
    assert bench.sent == [("conduct.reported", "a@example.org"), ("conduct.reported", "b@example.org")]
    assert bench.mails[0].facts == {
        "reference": "C2026-000001", "reported_at_text": "Monday, June 15, 2026, 11:00 AM EDT", "kind": "Suspected misuse",
    }  # fmt: skip
    assert [one.name for one in bench.events] == ["conduct.reported"]


async def test_rule_25_a_report_needs_neither_a_name_nor_an_account(bench: HandlerBench) -> None:
    message = ConductReported(case_id="C-1", what="policy_violation", text="A sheet of paper lay about.")
    assert isinstance(await bench.send(message), Done)
    assert len(bench.sent) == 2


async def test_rule_64_a_referral_is_mailed_to_its_agency(bench: HandlerBench) -> None:
    """Without details, once for each referral."""
    await bench.send(reported())
    for _ in range(2):
        assert await bench.send(ACTS["referred"]) == DONE
        assert bench.sent == [("conduct.referred", "board@example.org")]
    (_, first, second) = await bench.store.read(lambda tx: tx.rows("every.conduct_history", after=0, limit=1000))
    assert first["agency"] == second["agency"] == "Sample Board"
    assert (first["actor"], first["agency_email"]) == ("a@example.org", "board@example.org")
    assert await bench.count("outbox WHERE name = 'conduct.referred' AND channel = 'mail'") == 2


async def test_rule_27_no_mail_or_event_contains_texts_of_a_case(bench: HandlerBench) -> None:
    """Nor the name of the person who reported it."""
    left = []
    for message in (reported(), *ACTS.values()):
        assert isinstance(await bench.send(message), Done)
        left += [*bench.mails, *bench.events]
    for word in ("Jordan", "Bo Lee", "bo@example.org"):
        assert word not in repr([dict(one.facts) for one in left])
        assert all(word.encode() not in mail.content for mail in bench.written)


async def test_rule_25_later_notes_do_not_change_the_outcome(bench: HandlerBench) -> None:
    await bench.send(reported())
    assert await bench.send(ACTS["outcome_recorded"]) == DONE
    bench.now += timedelta(days=1)
    assert await bench.send(ACTS["noted"]) == DONE
    assert await bench.count("conduct_cases WHERE outcome = 'unfounded' AND closed_at < '2026-06-16'") == 1


async def test_rule_25_cases_without_an_outcome_are_listed_by_age(bench: HandlerBench) -> None:
    """Oldest first, page by page."""
    for number in range(5):
        await bench.send(reported(f"C-{number}"))
        bench.now += timedelta(hours=1)
    await bench.send(conduct_acts("C-2")["outcome_recorded"])
    await bench.send(conduct_acts("C-3")["referred"])

    async def listed(tx: Transaction) -> list[tuple[str, str]]:
        return [(one.case_id, one.state) async for page in conduct.open_cases(tx, page=2) for one in page]

    assert await bench.store.read(listed) == [
        ("C-0", "open"), ("C-1", "open"), ("C-3", "referred"), ("C-4", "open"),
    ]  # fmt: skip


async def test_rule_24_a_handler_raises_a_case_once_a_day(bench: HandlerBench) -> None:
    """The administrators get one email for many refused queries of a day. The day is that of the programme's time zone."""
    envelope = Envelope("m1", "account.password_set", "portal", b"{}")

    async def attempt() -> list[str]:
        async def unit(tx: Transaction) -> list[str]:
            context = handler_context(tx, envelope, None, bench.programme, seq=1, now=bench.now)
            raised = await open_automatic_case(
                context, "unauthorised_use", ground="query_without_case", about="LE-1", text="Query without a case.",
                account_id="LE-1",
            )  # fmt: skip

            assert raised == bool(context.outgoing)
            return [one.destination for one in context.outgoing if one.channel == "mail"]

        return await bench.store.write(unit)

    assert await attempt() == ["a@example.org", "b@example.org"]
    bench.now += timedelta(hours=12, minutes=59)  # 23:59 in Connecticut
    assert await attempt() == []
    bench.now += timedelta(minutes=1)
    assert await attempt() == ["a@example.org", "b@example.org"]
