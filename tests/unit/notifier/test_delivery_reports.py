"""Only a report of a failure names an address. The sample is a report that Postfix 3.7 wrote."""

from datetime import UTC, datetime

import pytest
from hypothesis import given
from hypothesis import strategies as st

from messages.errors import Invalid
from messages.mail import MailBounced
from notifier.delivery_reports import Failure, parse_delivery_report
from tests.unit.notifier.delivery_reports import GONE, REPORT, changed, failed, report_of


@pytest.mark.parametrize(
    "report",
    [
        REPORT,
        changed("\n", "\r\n"),
        b"From MAILER-DAEMON Fri Dec 25 20:50:10 2026\n" + REPORT,
        REPORT.partition(b"Reply-To")[0],
        changed("Action: failed\nStatus: 5.1.1", "ACTION: Failed\nstatus:\n 5.1.1 (no such mailbox)"),
        changed("Original-Recipient: rfc822;gone.example@example.org\n", ""),
        changed("message/delivery-status", "message/global-delivery-status"),
    ],
    ids=["as written", "CRLF", "piped", "cut", "spelling", "no original", "international"],
)
def test_a_report_gives_the_same_message_in_every_form(report):
    at = datetime(2026, 12, 25, 20, 50, 10, tzinfo=UTC)
    bounced = MailBounced(address=GONE, permanence="permanent", bounced_at=at, status="5.1.1")
    assert parse_delivery_report(report) == [Failure(parse_delivery_report(REPORT)[0].message_id, bounced)]


def test_a_failure_after_forwarding_names_our_recipient_but_blames_another_mailbox():
    report = changed("Final-Recipient: rfc822; gone.example", "Final-Recipient: rfc822; forwarded")
    (failure,) = parse_delivery_report(report)
    assert (failure.bounced.address, failure.bounced.is_from_other_mailbox) == (GONE, True)


def test_each_report_and_recipient_has_its_own_id():
    more = "Final-Recipient: rfc822; b@example.org\nAction: failed\nStatus: 5.1.2\n\nFinal-Recipient:"
    found = [
        *parse_delivery_report(changed("Final-Recipient:", more)),
        *parse_delivery_report(changed("B23CE22400E", "1")),
    ]
    assert [one.bounced.address for one in found] == ["b@example.org", GONE, GONE]
    assert len({one.message_id for one in found}) == 3


@pytest.mark.parametrize(
    ("statuses", "permanence"),
    [
        ("5.1.1 5.1.2 5.1.3 5.1.6 5.1.10", "permanent"),
        ("4.1.1 4.4.7 5.1.8 5.2.2 5.3.4 5.7.1 5.7.26 5.0.0 5.1.0 5.1.90 5.2.1 5.4.4 5.4.316 5.5.0 5.9.9", "transient"),
    ],
)
def test_only_a_fault_of_the_address_is_permanent(statuses, permanence):
    found = {parse_delivery_report(changed("5.1.1", status))[0].bounced.permanence for status in statuses.split()}
    assert found == {permanence}


@pytest.mark.parametrize(
    ("status", "diagnostic", "verdict"),
    [
        ("5.1.1", "smtp; 550 5.7.1 Go away", ("transient", "5.7.1")),
        ("5.0.0", "smtp; 550-5.1.1 No such user", ("permanent", "5.1.1")),
        ("4.4.7", "smtp; 550 5.1.1 No such user", ("transient", "4.4.7")),
        ("5.1.1", "smtp; 550 5.1.1 Too many recipients this hour", ("transient", "5.7.0")),
        ("5.0.0", "smtp; 554 Your host is on a block list", ("transient", "5.7.0")),
        ("4.4.1", "connect to spamfilter.example: timed out", ("transient", "4.4.1")),
        ("5.1.1", "smtp; 550 5.1.1 Over quota", ("transient", "5.0.0")),
        ("5.1.3", "smtp; 553 See https://www.spamlist.example/", ("transient", "5.7.0")),
        ("5.1.1", "x-unix; cannot create the file", ("transient", "5.0.0")),
        (
            "5.1.1",
            "smtp; 550 5.1.1 <fuller@block.example>: User unknown in relay recipient table",
            ("permanent", "5.1.1"),
        ),
        ("5.1.1", "smtp; 550 5.10.20.30 knows no such user", ("permanent", "5.1.1")),
        ("5.4.1", "smtp; 550 5.4.1 Recipient address rejected: Access denied. AS(201806281)", ("permanent", "5.1.1")),
        ("5.4.1", "smtp; 550 5.4.1 Relay Access Denied", ("transient", "5.4.1")),
    ],
)
def test_the_reply_comes_before_the_status(status, diagnostic, verdict):
    (found,) = parse_delivery_report(report_of(failed(GONE, status), f"Diagnostic-Code: {diagnostic}"))
    assert (found.bounced.permanence, found.bounced.status) == verdict


def test_a_mailbox_that_is_called_full_is_not_gone():
    (found,) = parse_delivery_report(report_of(failed(GONE), text="The mailbox is full."))
    assert found.bounced.permanence == "transient"


def test_recipients_need_no_empty_line_between_them():
    found = parse_delivery_report(report_of(failed("a@example.org", "5.2.2"), failed(GONE)))
    assert [(one.bounced.address, one.bounced.status) for one in found] == [("a@example.org", "5.2.2"), (GONE, "5.1.1")]


@pytest.mark.parametrize("action", ["delayed", "delivered", "relayed", "expanded"])
def test_other_actions_name_nobody(action):
    assert parse_delivery_report(changed("Action: failed", f"Action: {action}")) == []


@pytest.mark.parametrize(
    "head",
    [
        "Subject: Away",
        "Content-Type: message/rfc822",
        "Content-Type: multipart/report; report-type=disposition-notification",
    ],
)
def test_a_quoted_or_forwarded_report_is_none(head):
    assert parse_delivery_report(f"{head}\n\n".encode() + REPORT) is None


@pytest.mark.parametrize(
    ("old", "new", "named"),
    [
        ("Status: 5.1.1", "Status: 2.0.0", "Status"),
        ("Action: failed\n", "", "Action"),
        (GONE, "gone", "Final-Recipient"),
    ],
)
def test_a_damaged_report_names_the_field(old, new, named):
    (found,) = parse_delivery_report(changed(old, new))
    assert isinstance(found, Invalid)
    assert named in str(found)


@given(st.integers(0, 2000), st.binary(max_size=20))
def test_no_damage_stops_the_reader(place, noise):
    found = parse_delivery_report(REPORT[:place] + noise + REPORT[place + 5 :])
    assert all(isinstance(one, Failure | Invalid) for one in found or ())


@pytest.mark.parametrize(
    "text",
    [
        f"<not.{GONE}>:\n  The mailbox is full.\n\n<{GONE}>:\n  User unknown",
        f"{GONE} is unknown.\nThe mailbox is full for not.{GONE}.",
    ],
)
def test_a_full_mailbox_in_the_text_counts_only_for_its_recipient(text):
    found = parse_delivery_report(report_of(failed(f"not.{GONE}"), failed(GONE), text=text))
    assert [one.bounced.permanence for one in found] == ["transient", "permanent"]
